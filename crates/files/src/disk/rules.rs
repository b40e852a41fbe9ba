//! What a file system can hold.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::io;
use std::path::Path;

use rs2p_fs::{Dir, Folding, INCOMPLETE, Status, folds_case, is_valid_on_windows, safe_name};

/// The abilities of a file system. They are tried out, because one system can mount many kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rules {
    pub(super) folding: Folding,
    /// Whether it only takes the names that Windows does.
    pub(super) has_windows_names: bool,
    pub(super) needs_utf8: bool,
    pub(super) has_links: bool,
    pub(super) has_holes: bool,
}

impl Rules {
    /// Those of the usual file system of this platform, with names taken as they are.
    pub(super) const USUAL: Self = Self {
        folding: Folding::None,
        has_windows_names: !cfg!(unix),
        needs_utf8: !cfg!(unix) || cfg!(target_vendor = "apple"),
        has_links: true,
        has_holes: cfg!(unix),
    };

    /// A guess that writes nothing, from a path that exists.
    pub(super) fn assumed(path: &Path) -> Self {
        Self {
            folding: if folds_case(path) { Folding::Case } else { Folding::None },
            ..Self::USUAL
        }
    }

    /// Tries them out in a directory of our own. Also returns the owner that new files get there.
    pub(super) fn probe(dir: &Dir) -> io::Result<(Self, u32)> {
        let name = OsStr::new("probe-\u{e9}");
        let (folding, status) = with_new(dir, name, || {
            let file = dir.create_file(name, 0o600)?;
            let exists = |other: &str| dir.status(other.as_ref()).is_ok();
            let folding = match (exists("PROBE-\u{e9}"), exists("probe-e\u{301}")) {
                (true, _) => Folding::Case,
                (false, true) => Folding::Forms,
                (false, false) => Folding::None,
            };
            file.set_len(1 << 20)?;
            Ok((folding, Status::of(&file)?))
        })?;
        let takes = |name: &[u8]| {
            let name = os_name(name);
            with_new(dir, &name, || dir.create_file(&name, 0o600).map(drop)).is_ok()
        };
        let rules = Self {
            folding,
            has_windows_names: !cfg!(unix) || !takes(b"probe-:?"),
            needs_utf8: !cfg!(unix) || !takes(b"probe-\xff"),
            has_links: with_new(dir, name, || dir.create_link(name, Path::new("none"), false))
                .is_ok(),
            has_holes: status.allocated < status.size,
        };
        Ok((rules, status.owner))
    }

    /// Whether a name of a manifest can be used as it is, unless it collides with another.
    pub(super) fn holds(&self, name: &[u8]) -> bool {
        let fits = match str::from_utf8(name) {
            Ok(text) if self.has_windows_names && !is_valid_on_windows(text) => false,
            Ok(text) if cfg!(any(windows, target_vendor = "apple")) => {
                text.encode_utf16().count() <= MAX_NAME
            }
            Ok(_) => name.len() <= MAX_NAME,
            Err(_) => !self.needs_utf8 && !self.has_windows_names && name.len() <= MAX_NAME,
        };
        // A manifest must not prepare the staging directory of a later fetch.
        fits && !name.ends_with(INCOMPLETE.as_bytes())
    }
}

/// A name that every file system can hold, in place of one that this one cannot.
pub(super) fn substitute(name: &[u8]) -> String {
    safe_name(&String::from_utf8_lossy(name), INCOMPLETE).unwrap_or_else(|| "_".to_owned())
}

/// A name of a manifest as a name of this system. Outside Unix, it must be UTF-8.
pub(super) fn os_name(name: &[u8]) -> Cow<'_, OsStr> {
    #[cfg(unix)]
    let name = Cow::Borrowed(std::os::unix::ffi::OsStrExt::from_bytes(name));
    #[cfg(not(unix))]
    let name = Cow::Owned(String::from_utf8_lossy(name).into_owned().into());
    name
}

/// Runs something that creates an entry, and removes the entry before and after it.
fn with_new<T>(dir: &Dir, name: &OsStr, create: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    // A process that was killed here has left one. Any other failure shows in `create`.
    let _ = dir.remove(name);
    let created = create();
    let _ = dir.remove(name);
    created
}

/// Bytes on Linux, UTF-16 units on Windows and macOS.
const MAX_NAME: usize = 255;
