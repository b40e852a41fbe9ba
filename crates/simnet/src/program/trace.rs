//! `--trace`: repeats a run, and prints what happens to some of its nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::args::RunArgs;
use super::console::Console;
use super::error::ProgramError;
use super::plan::Plan;
use crate::scenario::catalog::Catalog;
use crate::scenario::outcome::TraceWindow;

/// Prints the trace, and then the failures. Returns whether there were none.
pub(super) fn run(
    catalog: &Catalog,
    args: &RunArgs,
    window: &TraceWindow,
) -> Result<bool, ProgramError> {
    let plan = Plan::of(catalog, args)?;
    let Some((planned, settings)) = plan.only() else {
        return Err(ProgramError::Usage("--trace needs one SCENARIO".to_owned()));
    };
    let longest = if args.verbose > 0 { usize::MAX } else { LONGEST };
    let is_empty = Arc::new(AtomicBool::new(true));
    let was_empty = Arc::clone(&is_empty);
    let print = move |line: &str| {
        was_empty.store(false, Ordering::Relaxed);
        // Without a reader of standard output, nothing is lost.
        _ = Console::new(false).text(&shortened(line, longest));
    };
    let failures = catalog
        .trace(&planned.source, &settings, window, print)
        .map_err(|cause| ProgramError::scenario(&planned.given, cause))?;
    let console = Console::new(false);
    if is_empty.load(Ordering::Relaxed) {
        console.text("Nothing happened to these nodes in this time.\n")?;
    }
    for failure in &failures {
        console.text(&format!("FAILED: {failure}\n"))?;
    }
    Ok(failures.is_empty())
}

/// The line, and how many characters are missing.
fn shortened(line: &str, longest: usize) -> String {
    match line.char_indices().nth(longest) {
        Some((end, _)) => {
            let more = line[end..].chars().count();
            format!("{}.. ({more} more characters: --verbose)\n", &line[..end])
        }
        None => format!("{line}\n"),
    }
}

/// Characters of a line without `--verbose`.
const LONGEST: usize = 600;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_are_shortened() {
        assert_eq!(shortened("héllo", 5), "héllo\n");
        assert_eq!(shortened("héllo", 2), "hé.. (3 more characters: --verbose)\n");
    }
}
