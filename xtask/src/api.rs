//! `cargo xtask api`: compares the public API with the listings of the releases.

mod compare;
mod listing;
mod signature;

use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::{env, fs};

use serde_json::Value;

use self::compare::Listing;
use crate::step::Step;
use crate::workspace::{Package, Workspace};

/// Check that programs written against a release still compile.
#[derive(clap::Args)]
#[command(after_help = "Example:\n  cargo xtask api --without rs2p-nat")]
pub(crate) struct Args {
    /// Leave out a crate that takes long to build.
    #[arg(long, value_name = "CRATE")]
    without: Vec<String>,
    /// Save the present API as that of a release, which later changes must keep.
    #[arg(long, value_name = "NAME", conflicts_with = "without")]
    release: Option<String>,
}

pub(crate) fn run(args: &Args, workspace: &Workspace) -> Result<(), Box<dyn Error>> {
    let mut packages: Vec<_> = workspace.facade().into_iter().chain(workspace.layers()).collect();
    packages.retain(|package| !INTERNAL.contains(&&*package.name));
    packages.retain(|package| package.targets.iter().any(|target| target.kind.ends_with("lib")));
    if let Some(name) = args.without.iter().find(|it| packages.iter().all(|p| &p.name != *it)) {
        return Err(format!("{name} is not a library crate of this workspace").into());
    }
    packages.retain(|package| !args.without.contains(&package.name));
    let current = listing::list(&packages, &document(&packages, args, &workspace.root)?)?;
    match &args.release {
        Some(name) => save(&current, name, &workspace.root),
        None => check(&current, &args.without, &workspace.root),
    }
}

/// Runs rustdoc if cargo has started this program in its place.
///
/// JSON output needs `RUSTC_BOOTSTRAP`. If cargo saw that variable, it would rebuild most
/// dependencies, and again for the next command without it.
pub(crate) fn run_as_rustdoc() -> Option<ExitCode> {
    let directory = env::var_os(JSON_DIRECTORY)?;
    let mut args: Vec<OsString> = env::args_os().skip(1).collect();
    if let Some(output) = args.iter_mut().skip_while(|arg| *arg != "-o").nth(1) {
        *output = directory;
    }
    Some(match Command::new("rustdoc").args(args).env("RUSTC_BOOTSTRAP", "1").status() {
        Ok(status) if status.success() => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: cannot run rustdoc: {error}");
            ExitCode::FAILURE
        }
    })
}

/// What rustdoc reports about each package.
fn document(packages: &[&Package], args: &Args, root: &Path) -> Result<Vec<Value>, Box<dyn Error>> {
    let directory = root.join("target/api");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    // A release promises no hidden item, but the listings of the first two contain them.
    let hidden = if args.release.is_some() { "" } else { " --document-hidden-items" };
    let selection = if args.without.is_empty() {
        // With the features of all members and dev-dependencies, cargo reuses what the lints have checked.
        " --workspace --example frames".to_owned()
    } else {
        packages.iter().map(|it| format!(" -p {}", it.name)).collect()
    };
    Step::new("API", &format!("cargo doc --no-deps --lib --all-features{selection}"))
        .env("RUSTDOC", env::current_exe()?.to_string_lossy())
        .env("RUSTDOCFLAGS", RUSTDOC_FLAGS.to_owned() + hidden)
        .env(JSON_DIRECTORY, directory.to_string_lossy())
        .run(root)?;
    let read = |package: &&Package| {
        let path = directory.join(package.name.replace('-', "_")).with_extension("json");
        let json = fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(serde_json::from_slice(&json)?)
    };
    packages.iter().map(read).collect()
}

fn save(current: &Listing, name: &str, root: &Path) -> Result<(), Box<dyn Error>> {
    let file = format!("{LISTINGS}/{name}.api");
    if root.join(&file).exists() {
        return Err(format!("{file} exists, and a release does not change: use a new name").into());
    }
    let lines: String = current.iter().map(|line| format!("{line}\n")).collect();
    fs::create_dir_all(root.join(LISTINGS))?;
    fs::write(root.join(&file), lines)?;
    println!("Wrote {file}: {} lines.", current.len());
    Ok(())
}

fn check(current: &Listing, without: &[String], root: &Path) -> Result<(), Box<dyn Error>> {
    let mut released = Listing::new();
    for entry in fs::read_dir(root.join(LISTINGS))? {
        let path = entry?.path();
        if path.extension() == Some(OsStr::new("api")) {
            released.extend(fs::read_to_string(path)?.lines().map(str::to_owned));
        }
    }
    if released.is_empty() {
        return Err(format!("{LISTINGS} contains no listing of a release").into());
    }
    compare::accept(&mut released, &fs::read_to_string(root.join(LISTINGS).join(ACCEPTED))?)?;
    for name in without.iter().map(|name| name.replace('-', "_")) {
        released.retain(|line| compare::paths(line).all(|it| it.split("::").next() != Some(&name)));
    }
    let breaks = compare::breaks(&released, current);
    for found in &breaks {
        println!("{found}");
    }
    if !breaks.is_empty() {
        return Err(format!(
            "{} changes break the public API: see {LISTINGS}/README.md\n\
             Repeat it with:\n  cargo xtask api",
            breaks.len()
        )
        .into());
    }
    println!("The public API keeps all {} lines of its releases.", released.len());
    Ok(())
}

/// The libraries that serve only our tests and our program.
const INTERNAL: [&str; 5] =
    ["rs2p-control", "rs2p-host", "rs2p-http", "rs2p-testkit", "rs2p-websocket"];
const LISTINGS: &str = "xtask/api";
const ACCEPTED: &str = "compatible.txt";
const JSON_DIRECTORY: &str = "XTASK_RUSTDOC_JSON";
const RUSTDOC_FLAGS: &str = "-Zunstable-options --output-format=json --cap-lints=allow";
