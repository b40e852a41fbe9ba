//! How far a share or a fetch has come: ten events a second at the most for programs, a bar for
//! people.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle, TermLike};
use rs2p_bytestag::Magnet;
use rs2p_control::output::{Output, printable};
use rs2p_control::replies::files::Advance;
use tokio::time::Instant;

use crate::streams::progress::Progress;

/// One stage of a command.
pub(crate) struct StageProgress {
    progress: Progress,
    command: &'static str,
    doing: &'static str,
    bar: Option<ProgressBar>,
    output: Option<Instant>,
    /// How much was done then.
    done: u64,
}

/// How far it has come.
pub(crate) struct Step<'a> {
    pub path: &'a Path,
    pub(crate) magnet: Option<&'a Magnet>,
    /// Done, and in all.
    pub files: Option<(u64, u64)>,
    pub bytes: (u64, u64),
}

impl<'a> Step<'a> {
    /// A step of a private share or fetch, which counts no files.
    pub(crate) const fn of_bytes(path: &'a Path, at: rs2p_files::Progress) -> Self {
        Self { path, magnet: None, files: None, bytes: (at.done, at.total) }
    }
}

/// The hashing of `share`, which runs on another thread. Nothing is drawn once this is dropped.
pub struct Hashing(Arc<Mutex<Option<StageProgress>>>);

impl Hashing {
    pub fn new(progress: &Progress) -> Self {
        Self(Arc::new(Mutex::new(Some(StageProgress::new(progress, "share", "hashing")))))
    }

    /// Reports steps, and breaks when nobody waits for the command any more.
    pub(crate) fn reporter(&self) -> impl FnMut(&Step<'_>) -> ControlFlow<()> + Send + use<> {
        let stage = self.0.clone();
        move |step: &Step<'_>| {
            let mut stage = stage.lock().unwrap_or_else(PoisonError::into_inner);
            stage.as_mut().map_or(ControlFlow::Break(()), |stage| {
                stage.at(step);
                ControlFlow::Continue(())
            })
        }
    }

    /// The same for a private share, whose scan ends by itself with its command.
    pub fn of_bytes(&self, path: &Path) -> impl FnMut(rs2p_files::Progress) + Send + use<> {
        let (mut report, path) = (self.reporter(), path.to_owned());
        move |at| {
            let _ = report(&Step::of_bytes(&path, at));
        }
    }
}

impl Drop for Hashing {
    fn drop(&mut self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

impl StageProgress {
    pub(crate) fn new(progress: &Progress, command: &'static str, doing: &'static str) -> Self {
        let bar = progress.columns().map(|columns| {
            let canvas = Canvas { columns, progress: progress.clone(), drawn: Mutex::default() };
            let target = ProgressDrawTarget::term_like_with_hz(Box::new(canvas), PER_SECOND);
            ProgressBar::with_draw_target(Some(0), target).with_prefix(doing)
        });
        Self { progress: progress.clone(), command, doing, bar, output: None, done: 0 }
    }

    /// Tells how many bytes are done.
    pub(crate) fn at(&mut self, step: &Step<'_>) {
        let (done, total) = step.bytes;
        self.show(BYTES, step.path, (done, total));
        let is_last = total > 0 && done == total;
        self.tell(done, is_last, || Advance {
            path: step.path.to_string_lossy().into_owned(),
            magnet: step.magnet.map(ToString::to_string),
            files: step.files.map(|(_, total)| total),
            files_done: step.files.map(|(done, _)| done),
            bytes: Some(total),
            bytes_done: Some(done),
            ..Advance::default()
        });
    }

    /// Tells how many values are done.
    pub(crate) fn values(&mut self, path: &Path, magnet: &Magnet, (done, total): (u64, u64)) {
        self.show(VALUES, path, (done, total));
        self.tell(done, done == total, || Advance {
            path: path.to_string_lossy().into_owned(),
            magnet: Some(magnet.to_string()),
            values: Some(total),
            values_done: Some(done),
            ..Advance::default()
        });
    }

    fn show(&self, template: &str, path: &Path, at: (u64, u64)) {
        if let Some(bar) = &self.bar {
            if self.output.is_none() {
                bar.set_style(style(template));
            }
            advance(bar, self.output.is_none(), path, at);
        }
    }

    fn tell(&mut self, done: u64, is_last: bool, counts: impl FnOnce() -> Advance) {
        let now = Instant::now();
        if let Some(output) = self.output {
            let is_early = now - output < INTERVAL && !is_last;
            if is_early || done == self.done {
                return;
            }
        }
        (self.output, self.done) = (Some(now), done);
        let (command, doing) = (self.command.to_owned(), self.doing.to_owned());
        self.progress.report(&Output::event("progress").with(Advance {
            command,
            doing,
            ..counts()
        }));
    }
}

pub fn style(template: &str) -> ProgressStyle {
    let style = ProgressStyle::with_template(template);
    style.unwrap_or_else(|_| ProgressStyle::default_bar()).progress_chars("=> ")
}

/// Moves a bar. `is_first` marks the first step of a stage.
pub fn advance(bar: &ProgressBar, is_first: bool, path: &Path, (done, total): (u64, u64)) {
    if bar.length() != Some(total) {
        bar.set_length(total);
    }
    bar.set_position(done);
    let name = printable(&path.file_name().unwrap_or_default().to_string_lossy());
    if is_first || bar.message() != name {
        bar.set_message(name);
    }
    if is_first {
        // What a resumed transfer has at its start says nothing about its rate.
        bar.reset_eta();
    }
}

/// Where a bar is drawn: a row that the printer puts above the line that is edited.
struct Canvas {
    columns: u16,
    progress: Progress,
    drawn: Mutex<String>,
}

impl Canvas {
    fn drawn(&self) -> MutexGuard<'_, String> {
        self.drawn.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Canvas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Canvas").finish_non_exhaustive()
    }
}

impl TermLike for Canvas {
    fn width(&self) -> u16 {
        // A full row would put the cursor into the next one.
        self.columns.saturating_sub(1)
    }

    fn move_cursor_up(&self, _: usize) -> io::Result<()> {
        Ok(())
    }

    fn move_cursor_down(&self, _: usize) -> io::Result<()> {
        Ok(())
    }

    fn move_cursor_right(&self, _: usize) -> io::Result<()> {
        Ok(())
    }

    fn move_cursor_left(&self, _: usize) -> io::Result<()> {
        Ok(())
    }

    fn write_line(&self, text: &str) -> io::Result<()> {
        self.write_str(text)
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        self.drawn().push_str(text);
        Ok(())
    }

    fn clear_line(&self) -> io::Result<()> {
        self.drawn().clear();
        Ok(())
    }

    fn flush(&self) -> io::Result<()> {
        let drawn = std::mem::take(&mut *self.drawn());
        let row = drawn.trim_end();
        if !row.is_empty() {
            self.progress.draw(row.to_owned());
        }
        Ok(())
    }
}

/// It fits into 80 columns.
pub const BYTES: &str = "{prefix:10} [{bar:16}] {binary_bytes}/{binary_total_bytes} \
                                {binary_bytes_per_sec}, {eta} left {wide_msg}";

pub const VALUES: &str = "{prefix:10} [{bar:16}] {pos}/{len} values, {eta} left {wide_msg}";

/// How often a bar is drawn.
const PER_SECOND: u8 = 10;

/// The shortest time between two progress events for programs.
const INTERVAL: Duration = Duration::from_millis(100);
