//! `cargo xtask release`: holds today's code against the newest release.

mod left_out;
mod programs;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs, thread};

use self::programs::{Compiler, Program};
use crate::step::Step;
use crate::test::{Report, cargo_test, join, steady};
use crate::tools;
use crate::workspace::Workspace;

/// The newest release.
const COMMIT: &str = "7d46decf";

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Check that programs and running networks of the newest release keep working.
///
/// Takes the release from git history, and runs its tests and examples, unchanged, against today's
/// crates and program. Then upgrades networks of its nodes one at a time.
#[derive(clap::Args)]
#[command(after_help = "Examples:\n  \
    cargo xtask release\n  \
    cargo xtask release rs2p-sync/    # only the test programs with this in their name\n  \
    cargo xtask release upgrade       # only the upgrades")]
pub(crate) struct Args {
    /// Only the test programs whose name, PACKAGE/TARGET, contains this.
    filter: Option<String>,
}

pub(crate) fn run(args: &Args, workspace: &Workspace) -> Result<()> {
    check(workspace, args.filter.as_deref())
}

pub(crate) fn check(workspace: &Workspace, filter: Option<&str>) -> Result<()> {
    let is_chosen = |name: &str| filter.is_none_or(|filter| name.contains(filter));
    let release = Workspace::load_from(check_out(&workspace.root)?)?;
    let mut programs = Program::all(&release);
    programs.retain(|it| is_chosen(&it.name) && left_out::program(&it.name).is_none());
    if programs.is_empty() && !is_chosen("upgrade") {
        return Err("the filter matches no test program of the release".into());
    }
    let compiler = Compiler::new(workspace, &release)?;
    // The tests of the program mostly wait, and those of the libraries mostly compute.
    let (waiting, computing): (Vec<_>, _) = programs.iter().partition(|it| it.has_program());
    let mut report = thread::scope(|scope| {
        let waiting = scope.spawn(|| run_all(&compiler, &waiting));
        let mut report = run_all(&compiler, &computing);
        report.add(join(waiting));
        report
    });
    if is_chosen("upgrade") {
        let released = install(&workspace.root, &release.root)?;
        let upgrades =
            cargo_test("upgrade", "--profile optimized --test cli -- --ignored upgrade::");
        report.run(&steady(upgrades).env("RS2P_RELEASED", released), &workspace.root);
    }
    report.finish()
}

fn run_all(compiler: &Compiler, programs: &[&Program<'_>]) -> Report {
    let mut report = Report::default();
    for program in programs {
        let (compile, executable) = compiler.compile(program);
        let run = steady(Step::new(format!("released {}", program.name), "").arg(executable));
        let run = left_out::tests(&program.name).fold(run, |run, it| run.arg("--skip").arg(it));
        let run = run.arg("--quiet").env("CARGO_MANIFEST_DIR", program.directory.to_string_lossy());
        match compile.capture(&program.directory) {
            Ok(_) => report.run(&run, &program.directory),
            Err(error) => report.fail(error),
        }
    }
    report
}

/// Unpacks the release below `target`, unless it is there.
fn check_out(root: &Path) -> Result<PathBuf> {
    let directory = root.join("target/released").join(COMMIT);
    if !directory.exists() {
        let partial = directory.with_extension("partial");
        fs::create_dir_all(&partial)?;
        let archive = Step::new("release", &format!("git archive {COMMIT} --output"));
        archive.arg(partial.join("release.tar").to_string_lossy()).run(root).map_err(|error| {
            format!("{error}\nThis needs the history of the repository: git fetch --unshallow")
        })?;
        Step::new("release", "tar -xf release.tar").run(&partial)?;
        fs::rename(partial, &directory)?;
    }
    Ok(directory)
}

/// Builds the program of the release, unless it is there, and returns its path.
fn install(root: &Path, release: &Path) -> Result<String> {
    let program = release.join(format!("installed/bin/rs2p{}", env::consts::EXE_SUFFIX));
    if !program.exists() {
        let command = "install --locked --debug --path crates/cli --root installed";
        tools::cargo_outside(root, "released program", command).run(release)?;
    }
    Ok(program.to_string_lossy().into_owned())
}
