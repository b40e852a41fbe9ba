//! Compiles the tests that compute little without optimization.
//!
//! Optimizing them takes much longer than they run. Cargo has one level for all targets of a package,
//! so this program stands between Cargo and the compiler. The libraries under test stay optimized.

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, ExitCode};

use crate::step::Step;

/// The test programs that do gain from optimization, by the name of their crate.
const HEAVY: [&str; 7] =
    ["bootstrap", "byzantine", "chaos", "damage", "memory", "rs2p_store", "scenarios"];

/// `cargo test` with these arguments. Cargo keeps its results apart from those of a plain `cargo test`.
pub(crate) fn cargo_test(name: &str, arguments: &str) -> Step {
    let mut step = Step::new(name, &format!("cargo test {arguments}"));
    if cfg!(target_os = "linux") {
        // The compiler takes less time when its allocator, jemalloc, uses huge pages and keeps them.
        step =
            step.env("MALLOC_CONF", "thp:always,metadata_thp:always,narenas:1,dirty_decay_ms:-1");
    }
    match env::current_exe() {
        Ok(program) => step.env("RUSTC_WORKSPACE_WRAPPER", program.to_string_lossy()),
        Err(_) => step,
    }
}

/// Runs the compiler, if Cargo has called this program in its place.
pub(crate) fn run_as_compiler() -> Option<ExitCode> {
    let mut words = env::args_os().skip(1);
    let rustc =
        words.next().filter(|it| Path::new(it).file_stem().is_some_and(|it| it == "rustc"))?;
    let arguments: Vec<_> = words.collect();
    let level = is_light_test(&arguments).then_some("-Copt-level=0");
    Some(match Command::new(&rustc).args(&arguments).args(level).status() {
        Ok(status) if status.success() => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {} cannot be run: {error}", rustc.display());
            ExitCode::FAILURE
        }
    })
}

fn is_light_test(arguments: &[OsString]) -> bool {
    let name = arguments.iter().skip_while(|word| *word != "--crate-name").nth(1);
    arguments.iter().any(|word| word == "--test")
        && name.is_some_and(|name| !HEAVY.iter().any(|heavy| name == heavy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_and_heavy_tests_stay_optimized() {
        let is_light =
            |line: &str| is_light_test(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        assert!(is_light("--crate-name rs2p_mesh src/lib.rs --test"));
        assert!(!is_light("--crate-name rs2p_mesh src/lib.rs --crate-type lib"));
        assert!(!is_light("--crate-name chaos tests/chaos.rs --test"));
        assert!(!is_light("-vV"));
    }
}
