//! Opens regular files, and reads and writes them at offsets.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::path::Path;

/// Opens a file, if it is one: to open a named pipe would wait for somebody to write.
pub fn open_file(path: &Path) -> io::Result<Option<File>> {
    match fs::metadata(path)?.is_file() {
        true => File::open(path).map(Some),
        false => Ok(None),
    }
}

/// Opens a path without following a link at its end, and without waiting for the other end of a
/// named pipe. The caller checks the status of the result.
pub fn open_unfollowed(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::custom_flags(options, UNFOLLOWED.bits().cast_signed());
    #[cfg(not(unix))]
    if path.is_symlink() {
        return Err(io::Error::other("a symbolic link"));
    }
    options.open(path)
}

/// Fills `into` from an offset. Outside Unix, this moves the position of the file.
pub fn read_at(file: &File, offset: u64, into: &mut [u8]) -> io::Result<()> {
    #[cfg(unix)]
    let result = std::os::unix::fs::FileExt::read_exact_at(file, into, offset);
    #[cfg(not(unix))]
    let result = io::Read::read_exact(&mut positioned(file, offset)?, into);
    result
}

/// Writes all bytes at an offset. Outside Unix, this moves the position of the file.
pub fn write_at(file: &File, offset: u64, bytes: &[u8]) -> io::Result<()> {
    #[cfg(unix)]
    let result = std::os::unix::fs::FileExt::write_all_at(file, bytes, offset);
    #[cfg(not(unix))]
    let result = io::Write::write_all(&mut positioned(file, offset)?, bytes);
    result
}

#[cfg(not(unix))]
fn positioned(mut file: &File, offset: u64) -> io::Result<&File> {
    io::Seek::seek(&mut file, io::SeekFrom::Start(offset))?;
    Ok(file)
}

/// The first stretch of `within` that is not a hole. Where the system cannot find holes, there are
/// none.
#[must_use]
pub fn next_data(file: &File, within: Range<u64>) -> Option<Range<u64>> {
    if within.is_empty() {
        return None;
    }
    let data = seek_data(file, within.start)?;
    let start = data.start.max(within.start);
    // An answer that makes no progress counts as no answer.
    let end = if data.end > start { data.end.min(within.end) } else { within.end };
    (start < end).then_some(start..end)
}

#[cfg(any(target_os = "linux", target_os = "android", target_os = "freebsd", target_os = "macos"))]
fn seek_data(file: &File, offset: u64) -> Option<Range<u64>> {
    use rustix::fs::{SeekFrom, seek};
    match seek(file, SeekFrom::Data(offset)) {
        Ok(start) => Some(start..seek(file, SeekFrom::Hole(start)).unwrap_or(u64::MAX)),
        Err(rustix::io::Errno::NXIO) => None,
        Err(_) => Some(offset..u64::MAX),
    }
}

#[cfg(not(any(
    target_os = "linux",
    target_os = "android",
    target_os = "freebsd",
    target_os = "macos"
)))]
const fn seek_data(_: &File, offset: u64) -> Option<Range<u64>> {
    Some(offset..u64::MAX)
}

#[cfg(unix)]
pub(super) const UNFOLLOWED: rustix::fs::OFlags = {
    use rustix::fs::OFlags;
    OFlags::NOFOLLOW.union(OFlags::NONBLOCK).union(OFlags::NOCTTY)
};
