//! `cargo xtask ci`: what a change, and what a release, needs beyond `cargo xtask test`.

mod emulators;
mod features;
mod heavy;
mod outside;
mod packages;
mod platforms;
mod simulations;

use std::env;
use std::error::Error;
use std::thread;

use clap::ValueEnum;

use crate::step::{Step, now, yield_processor};
use crate::workspace::Workspace;
use crate::{clients, interop, release, test, tools};

/// Run the checks that `cargo xtask test` leaves out: heavy tests, lints, types, legacy peers, clients.
///
/// Runs all steps even if one fails, and ends with a summary. The steps that only compile run beside those
/// that run nodes, with the lowest priority. Any warning is a failure. A step
/// whose tool is missing is skipped, but fails if the variable CI is `true`. `.ci/tools` installs
/// the tools.
#[derive(clap::Args)]
#[command(after_help = "Examples:\n  \
    cargo xtask ci\n  \
    cargo xtask ci --full\n  \
    cargo xtask ci format lints    # only these steps")]
pub(crate) struct Args {
    /// The steps to run [default: format, lints, types, heavy, interop, clients].
    #[arg(value_name = "STEP")]
    checks: Vec<Check>,
    /// Run all steps but `advisories`.
    #[arg(long, conflicts_with = "checks")]
    full: bool,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Check {
    /// rustfmt.
    Format,
    /// Clippy on all targets and features, including benchmarks and rs2p-nat.
    Lints,
    /// The lints and types of the dashboard's JavaScript.
    Types,
    /// The API documentation.
    Docs,
    /// Each crate and each feature builds alone.
    Features,
    /// The fuzz targets compile.
    Fuzz,
    /// rs2p-web compiles for browsers.
    Browser,
    /// The program, the libraries and their tests compile for Windows with MSVC.
    Windows,
    /// The program, the libraries and their tests compile for macOS.
    Macos,
    /// The build for Windows with MinGW, under Wine: the README's commands, and the tests of the protocols.
    Wine,
    /// The same for Linux on ARM64, under QEMU.
    Qemu,
    /// These two builds and the native one form a ring, open each other's stores, and simulate alike.
    Mixed,
    /// The README's program and `rs2p` build and run from packages and from a git URL.
    Packages,
    /// The archive, the wheels and the npm packages install and run, and so do the clients from a git URL.
    Wheel,
    /// Running py2p, js2p and Bytestag nodes.
    Interop,
    /// Running networks of the last release upgrade, and older nodes are refused.
    Release,
    /// The tests that take too much CPU time for `cargo xtask test`, and each scenario at a small size.
    Heavy,
    /// The slow tests: those in modules named `long`.
    Long,
    /// Each scenario with many nodes.
    Scenarios,
    /// Each scenario with a new seed, and the swarms with many. Prints the seeds.
    Seeds,
    /// The files of `deploy/`: their validators, their command lines, and a real Prometheus.
    Deploy,
    /// The dashboard in Chromium.
    Dashboard,
    /// rs2p-web in Node.js and Chromium.
    Web,
    /// The clients for Python and Node.js: lints, types and tests.
    Clients,
    /// All three clients behind HAProxy and Apache, on slow lines, and in Chromium.
    Remote,
    /// The tests of rs2p-nat: nodes behind routers, with a local relay.
    Homes,
    /// Licences and sources of dependencies.
    Deny,
    /// Security advisories of dependencies; downloads the RustSec database.
    Advisories,
}

/// Checks that run one after the other.
#[derive(Clone, Copy, PartialEq)]
enum Lane {
    /// Runs nodes, and keeps two cores busy.
    Release,
    /// These run nodes, and so have deadlines and mostly wait.
    Nodes,
    /// These share the lock of the target directory, and often use one core.
    Compiler,
    /// These have other target directories, so they can use the core that the last two leave idle.
    Packages,
}

/// How a check ended, unless it failed.
enum Outcome {
    Passed,
    /// Names the missing tool, and how to install it.
    Skipped(String),
}

type Verdict = Result<Outcome, Box<dyn Error>>;

/// A check, how it has ended, and its line in the summary.
type Ended = (Check, Result<Outcome, String>, String);

pub(crate) fn run(args: &Args, workspace: &Workspace) -> Result<(), Box<dyn Error>> {
    let checks = args.selected();
    let run_all = |lane: Lane| {
        let own = checks.iter().filter(|it| it.lane() == lane);
        Vec::from_iter(own.map(|it| it.run_timed(workspace)))
    };
    let run_beside = |lane| {
        if checks.iter().any(|it| matches!(it.lane(), Lane::Release | Lane::Nodes)) {
            yield_processor();
        }
        run_all(lane)
    };
    let ended = thread::scope(|scope| {
        let compiled = scope.spawn(|| run_beside(Lane::Compiler));
        let released = run_all(Lane::Release);
        let packaged = scope.spawn(|| run_beside(Lane::Packages));
        let ran = run_all(Lane::Nodes);
        [test::join(compiled), test::join(packaged), released, ran].into_iter().flatten()
    });
    let (verdicts, lines): (Vec<_>, Vec<_>) =
        ended.map(|(check, verdict, line)| ((check, verdict), line)).unzip();
    println!("\nSummary:\n{}", lines.join("\n"));
    if args.full {
        println!("  advisories  not run: `cargo xtask ci advisories` downloads their database");
    } else if args.checks.is_empty() {
        println!("  `cargo xtask ci --full` also runs the other steps.");
    }
    let in_ci = env::var_os("CI").is_some_and(|value| value == "true");
    println!("\n{}", conclusion(&verdicts, in_ci)?);
    Ok(())
}

/// The last line of the summary, which is an error if the run has failed.
fn conclusion(
    verdicts: &[(Check, Result<Outcome, String>)],
    in_ci: bool,
) -> Result<String, String> {
    let names = |is: fn(&Result<Outcome, String>) -> bool| {
        let chosen = verdicts.iter().filter(|(_, verdict)| is(verdict));
        chosen.map(|(check, _)| check.name()).collect::<Vec<_>>().join(" ")
    };
    let failed = names(Result::is_err);
    let skipped = names(|verdict| matches!(verdict, Ok(Outcome::Skipped(_))));
    if !failed.is_empty() {
        Err(format!("steps have failed. Repeat them with:\n  cargo xtask ci {failed}"))
    } else if skipped.is_empty() {
        Ok("All steps that ran have passed.".to_owned())
    } else if in_ci {
        Err(format!("steps cannot be skipped in CI: {skipped}"))
    } else {
        Ok(format!("No step has failed, but these were skipped: {skipped}"))
    }
}

impl Args {
    fn selected(&self) -> Vec<Check> {
        if self.full {
            Check::value_variants().iter().copied().filter(|it| *it != Check::Advisories).collect()
        } else if self.checks.is_empty() {
            Check::FOR_EACH_CHANGE.to_vec()
        } else {
            self.checks.clone()
        }
    }
}

impl Check {
    const FOR_EACH_CHANGE: [Self; 6] =
        [Self::Format, Self::Lints, Self::Types, Self::Heavy, Self::Interop, Self::Clients];

    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    fn lane(self) -> Lane {
        match self {
            Self::Release => Lane::Release,
            Self::Types
            | Self::Wine
            | Self::Qemu
            | Self::Mixed
            | Self::Interop
            | Self::Heavy
            | Self::Long
            | Self::Deploy
            | Self::Dashboard
            | Self::Web
            | Self::Clients
            | Self::Remote
            | Self::Homes => Lane::Nodes,
            Self::Packages | Self::Wheel | Self::Scenarios | Self::Seeds => Lane::Packages,
            _ => Lane::Compiler,
        }
    }

    fn run_timed(self, workspace: &Workspace) -> Ended {
        println!("\n[{}]", self.name());
        let start = now();
        let verdict = self.run(workspace).map_err(|error| error.to_string());
        let result = match &verdict {
            Ok(Outcome::Passed) => format!("passed in {} s", start.elapsed().as_secs()),
            Ok(Outcome::Skipped(reason)) => format!("SKIPPED: {reason}"),
            Err(error) => format!("FAILED: {error}").replace('\n', "\n              "),
        };
        (self, verdict, format!("  {:12}{result}", self.name()))
    }

    fn run(self, workspace: &Workspace) -> Verdict {
        let step = |line: &str| Step::new(self.name(), line);
        let steps = match self {
            Self::Format => vec![
                step("cargo fmt --all --check"),
                step("cargo fmt --manifest-path fuzz/Cargo.toml --check"),
                step("cargo fmt --manifest-path benches/etcd/Cargo.toml --check"),
                step("cargo fmt --manifest-path benches/peers/Cargo.toml --check"),
            ],
            Self::Lints => {
                vec![step(&format!("cargo clippy {EVERYTHING} --all-targets -- -D warnings"))]
            }
            // With an example, cargo enables the features of dev-dependencies, and so reuses the
            // dependencies that the lints have checked.
            Self::Docs => vec![
                step(&format!("cargo doc {EVERYTHING} --no-deps --lib --example frames"))
                    .env("RUSTDOCFLAGS", "-D warnings"),
            ],
            // A check links nothing, so the name of a library spares the build of libFuzzer.
            Self::Fuzz => vec![
                step("cargo check --manifest-path fuzz/Cargo.toml --target-dir target")
                    .env("CUSTOM_LIBFUZZER_PATH", "target/libunused.a"),
            ],
            Self::Heavy => return heavy::check(workspace),
            Self::Long => vec![test::long()],
            Self::Release => return release::check(workspace, None).map(|()| Outcome::Passed),
            Self::Features => return features::check(workspace),
            Self::Browser => return platforms::check(workspace, tools::BROWSER, "-p rs2p-web"),
            Self::Windows => return platforms::check(workspace, "x86_64-pc-windows-msvc", TESTS),
            Self::Macos => return platforms::check(workspace, "aarch64-apple-darwin", TESTS),
            Self::Wine => return emulators::alone(&workspace.root, &emulators::WINDOWS),
            Self::Qemu => return emulators::alone(&workspace.root, &emulators::ARM64),
            Self::Mixed => return emulators::together(&workspace.root),
            Self::Packages => return packages::check(workspace),
            Self::Deploy => return outside::deploy(workspace),
            Self::Dashboard => return outside::dashboard(workspace),
            Self::Types => return outside::dashboard_types(workspace),
            Self::Web => return outside::web(workspace),
            Self::Interop => {
                return outside::with_interpreters(workspace, |it| interop::test(it, None));
            }
            Self::Clients => return outside::with_interpreters(workspace, clients::check),
            Self::Remote => return outside::remote(workspace),
            Self::Wheel => return outside::with_interpreters(workspace, clients::check_packages),
            Self::Scenarios => vec![step("cargo xtask simnet --release --full")],
            Self::Seeds => return simulations::new_seeds(workspace),
            Self::Homes => return outside::homes(workspace),
            Self::Deny => return deny(workspace, "licenses bans sources"),
            Self::Advisories => return deny(workspace, "advisories"),
        };
        steps.iter().try_for_each(|step| step.run(&workspace.root))?;
        Ok(Outcome::Passed)
    }
}

fn deny(workspace: &Workspace, checks: &str) -> Verdict {
    let Some(deny) = tools::find(&workspace.root, "cargo-deny") else {
        return Ok(Outcome::Skipped(
            "cargo-deny is missing; `.ci/tools --full` installs it".to_owned(),
        ));
    };
    let line = format!("{deny} --workspace --all-features check {checks}");
    Step::new("deny", &line).run(&workspace.root)?;
    Ok(Outcome::Passed)
}

const EVERYTHING: &str = "--locked --keep-going --workspace --all-features";

/// What `cargo xtask test` builds.
const TESTS: &str = "--tests --examples";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_step_is_named_and_fails_in_ci() {
        let skipped = Ok(Outcome::Skipped(String::new()));
        let verdicts = [(Check::Lints, Ok(Outcome::Passed)), (Check::Deny, skipped)];
        assert!(conclusion(&verdicts, false).unwrap().ends_with("skipped: deny"));
        assert!(conclusion(&verdicts, true).unwrap_err().ends_with("in CI: deny"));
        assert!(conclusion(&verdicts[..1], true).is_ok());
    }

    #[test]
    fn a_failed_step_fails_the_run_although_later_ones_pass() {
        let verdicts = [(Check::Docs, Err("warning".into())), (Check::Fuzz, Ok(Outcome::Passed))];
        assert!(conclusion(&verdicts, false).unwrap_err().ends_with("cargo xtask ci docs"));
    }
}
