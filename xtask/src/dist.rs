//! `cargo xtask dist`: an archive with a static `rs2p` for Linux.

use std::env::consts::{ARCH, OS};
use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::step::Step;
use crate::workspace::Workspace;

/// Package a static rs2p for Linux, with completions, manual pages and checksums, in target/archive.
///
/// The program links musl if its Rust target and `musl-gcc` are installed, and glibc otherwise. It also
/// builds a wheel for Python with the program and iroh, which needs python3 with venv.
#[derive(clap::Args)]
#[command(
    after_help = "Example:\n  cargo xtask dist\n  cd target/archive && sha256sum -c SHA256SUMS"
)]
pub(crate) struct Args {
    /// The Cargo profile. `dev` makes an unoptimized program, to try the packaging.
    #[arg(long, default_value = "dist")]
    profile: String,
}

pub(crate) fn run(Args { profile }: &Args, workspace: &Workspace) -> Result<(), Box<dyn Error>> {
    if OS != "linux" {
        return Err(format!("this command packages for Linux, and cannot run on {OS}").into());
    }
    let root = &workspace.root;
    let musl = musl_target(root);
    let (build, program) = build(profile, musl.as_deref());
    build.run(root)?;
    let program = root.join(program);
    check_static(&program)?;

    let dist = root.join("target/archive");
    let libc = if musl.is_some() { "musl" } else { "gnu" };
    let name = format!("rs2p-{}-{ARCH}-linux-{libc}", env!("CARGO_PKG_VERSION"));
    let folder = dist.join(&name);
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fill(&folder, &program, root)?;

    let archive = format!("{name}.tar.gz");
    let tar = format!("tar --owner=0 --group=0 --numeric-owner --sort=name -czf {archive} {name}");
    Step::new("archive", &tar).run(&dist)?;
    let built =
        crate::clients::wheel(root, &format!("--profile {profile} --features nat"), "target")?;
    let wheel = built.file_name().unwrap_or_default();
    fs::copy(&built, dist.join(wheel))?;
    let sums = output(Command::new("sha256sum").arg(&archive).arg(wheel).current_dir(&dist))?;
    fs::write(dist.join("SHA256SUMS"), sums)?;
    println!("\nWrote {archive}, {} and SHA256SUMS to target/archive.", wheel.display());
    Ok(())
}

/// The musl target of this machine, if its standard library and its C compiler are installed.
fn musl_target(root: &Path) -> Option<String> {
    let target = format!("{ARCH}-unknown-linux-musl");
    let arguments = ["--print", "target-libdir", "--target", &target];
    let library = output(Command::new("rustc").args(arguments).current_dir(root)).ok()?;
    let has_compiler = Step::new("C compiler", "musl-gcc --version").succeeds(root);
    (Path::new(library.trim()).is_dir() && has_compiler).then_some(target)
}

/// The step that builds the program, and the path of the program.
fn build(profile: &str, target: Option<&str>) -> (Step, String) {
    let (option, folder) = match target {
        Some(target) => (format!("--target {target}"), format!("target/{target}")),
        None => (String::new(), "target".to_owned()),
    };
    // `cargo rustc` passes the flag to the program alone. Procedural macros cannot be static.
    let line = format!(
        "cargo rustc --locked -p rs2p-cli --bin rs2p --profile {profile} --target-dir target \
         {option} -- -C target-feature=+crt-static"
    );
    let profile = match profile {
        "dev" | "test" => "debug",
        "bench" => "release",
        other => other,
    };
    (Step::new("static program", &line), format!("{folder}/{profile}/rs2p"))
}

/// Fails if the program needs a dynamic loader.
fn check_static(program: &Path) -> Result<(), Box<dyn Error>> {
    let headers = output(Command::new("readelf").arg("--program-headers").arg(program))?;
    if headers.contains("INTERP") {
        let program = program.display();
        return Err(
            format!("{program} is linked dynamically: check RUSTFLAGS and the linker").into()
        );
    }
    Ok(())
}

/// Writes the contents of the archive, in the layout of a prefix such as `/usr/local`.
fn fill(folder: &Path, program: &Path, root: &Path) -> Result<(), Box<dyn Error>> {
    let create = |file: &str| -> Result<_, Box<dyn Error>> {
        let path = folder.join(file);
        fs::create_dir_all(path.parent().unwrap_or(folder))?;
        Ok(path)
    };
    fs::copy(program, create("bin/rs2p")?)?;
    for (shell, file) in COMPLETIONS {
        fs::write(create(file)?, output(Command::new(program).args(["completions", shell]))?)?;
    }
    output(Command::new(program).arg("man").arg(folder.join("share/man/man1")))?;
    for file in DOCUMENTS {
        let copy = create(&format!("share/doc/rs2p/{file}"))?;
        fs::copy(root.join(file), copy).map_err(|error| format!("{file}: {error}"))?;
    }
    Ok(())
}

/// The standard output of a command that succeeds.
fn output(command: &mut Command) -> Result<String, Box<dyn Error>> {
    let output = command.output().map_err(|error| format!("cannot run {command:?}: {error}"))?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{command:?} failed ({}): {errors}", output.status).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// Each shell, and the file in which it looks for completions.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/rs2p"),
    ("fish", "share/fish/vendor_completions.d/rs2p.fish"),
    ("zsh", "share/zsh/site-functions/_rs2p"),
];

const DOCUMENTS: [&str; 4] = ["CHANGELOG.md", "LICENSE-APACHE", "LICENSE-MIT", "README.md"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_taken_from_the_folder_of_its_target_and_profile() {
        assert_eq!(build("dev", None).1, "target/debug/rs2p");
        let (step, program) = build("dist", Some("x86_64-unknown-linux-musl"));
        assert_eq!(program, "target/x86_64-unknown-linux-musl/dist/rs2p");
        assert!(step.line().contains("--target x86_64-unknown-linux-musl --"), "{}", step.line());
    }

    #[test]
    #[cfg(all(target_os = "linux", not(target_feature = "crt-static")))]
    fn a_dynamic_program_is_rejected() {
        let error = check_static(&std::env::current_exe().unwrap()).unwrap_err();
        assert!(error.to_string().contains("linked dynamically"), "{error}");
    }
}
