//! The files of a run: what is sent, its copies, and the homes of the programs.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{MB, Result};
use crate::step::Step;

/// Not below `TMPDIR`, which is often in memory.
pub(super) struct Scratch {
    root: Directory,
    count: Cell<u32>,
}

/// Dropping it removes it.
pub(super) struct Directory(PathBuf);

/// A file or a folder of random bytes.
pub(super) struct Sample {
    pub(super) path: PathBuf,
    /// Bytes in all files.
    pub(super) size: u64,
    _parent: Directory,
}

impl Scratch {
    /// Removes what an interrupted run has left.
    pub(super) fn new(path: &Path) -> Result<Self> {
        drop(Directory(path.into()));
        fs::create_dir_all(path)?;
        Ok(Self { root: Directory(path.into()), count: Cell::new(0) })
    }

    pub(super) fn directory(&self) -> Result<Directory> {
        let path = self.root.path().join(self.count.replace(self.count.get() + 1).to_string());
        fs::create_dir(&path)?;
        Ok(Directory(path))
    }

    pub(super) fn file(&self, size: u64) -> Result<Sample> {
        let sample = self.sample(size, size)?;
        io::copy(&mut File::open(RANDOM)?.take(size), &mut File::create(&sample.path)?)?;
        self.flush()?;
        Ok(sample)
    }

    /// So many files of this size, a hundred in each directory.
    pub(super) fn folder(&self, count: u64, size: u64) -> Result<Sample> {
        let sample = self.sample(count * size, count * size.next_multiple_of(4096))?;
        let (mut random, mut content) = (File::open(RANDOM)?, vec![0; size.try_into()?]);
        for number in 0..count {
            let directory = sample.path.join(format!("{:04}", number / 100));
            if number % 100 == 0 {
                fs::create_dir_all(&directory)?;
            }
            random.read_exact(&mut content)?;
            fs::write(directory.join(format!("{number:06}.bin")), &content)?;
        }
        self.flush()?;
        Ok(sample)
    }

    /// A place for a sample, if the disk has room for it and for a copy.
    fn sample(&self, size: u64, on_disk: u64) -> Result<Sample> {
        let table = Step::new("df", "df -Pk .").output(self.root.path(), "")?;
        let free = table.lines().nth(1).and_then(|row| row.split_whitespace().nth(3));
        let free = free.ok_or("`df` has an unknown format")?.parse::<u64>()? * 1024 / MB;
        let needed = 2 * on_disk / MB + SPARE_MB;
        if free < needed {
            let place = self.root.path().display();
            return Err(format!("{place} has {free} MB free; this case needs {needed}").into());
        }
        let parent = self.directory()?;
        Ok(Sample { path: parent.path().join(NAME), size, _parent: parent })
    }

    /// A receiver that syncs the file system must not pay for writing the sample.
    fn flush(&self) -> Result<()> {
        let status = Command::new("sync").arg("-f").arg(self.root.path()).status()?;
        if status.success() { Ok(()) } else { Err(format!("`sync` failed: {status}").into()) }
    }
}

impl Directory {
    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // The next run removes what remains.
        _ = fs::remove_dir_all(&self.0);
    }
}

impl Sample {
    pub(super) fn compare_with_copy_in(&self, directory: &Path) -> Result<()> {
        let copy = directory.join(NAME);
        // `diff` would hold a file in memory.
        let [program, flag] = if self.path.is_dir() { ["diff", "-qr"] } else { ["cmp", "--"] };
        let output = Command::new(program).arg(flag).args([&self.path, &copy]).output()?;
        if output.status.success() {
            return Ok(());
        }
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Err(format!("the copy differs: {text:.300}").into())
    }
}

const NAME: &str = "sample";
const RANDOM: &str = "/dev/urandom";
/// What a run leaves free on the disk.
const SPARE_MB: u64 = 2_000;
