//! `cargo xtask dist`: one program for this platform, in an archive, a wheel and an npm package.

use std::env::consts::{ARCH, EXE_SUFFIX, OS};
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::clients;
use crate::step::Step;
use crate::workspace::Workspace;

/// Package rs2p for this platform in target/archive: an archive, a wheel and an npm package.
///
/// All three contain the same program, with iroh. The archive adds completions and manual pages. Another
/// wheel and npm package have only the client, for any platform. This needs npm, and Python with venv.
///
/// On Linux, the program is static, and needs the Rust target for musl and `musl-gcc`.
#[derive(clap::Args)]
#[command(
    after_help = "Example:\n  cargo xtask dist\n  cd target/archive && sha256sum -c SHA256SUMS"
)]
pub(crate) struct Args {
    /// The Cargo profile. `dev` makes an unoptimized program, to try the packaging, also without musl.
    #[arg(long, default_value = "dist")]
    profile: String,
}

pub(crate) fn run(Args { profile }: &Args, workspace: &Workspace) -> Result<(), Box<dyn Error>> {
    let files = package(&workspace.root, profile)?;
    println!("\nWrote to {OUT}:\n  {}\n  SHA256SUMS", files.join("\n  "));
    Ok(())
}

/// Returns the names of the packages in [`OUT`].
pub(crate) fn package(root: &Path, profile: &str) -> Result<Vec<String>, Box<dyn Error>> {
    let musl = musl_target(root);
    if OS == "linux" && musl.is_none() && profile != "dev" {
        return Err(format!(
            "packages for Linux need musl, because a static glibc can abort when it resolves a name on another \
             system: rustup target add {ARCH}-unknown-linux-musl; apt-get install musl-tools"
        )
        .into());
    }
    let (out, scratch) = (root.join(OUT), root.join(SCRATCH));
    if scratch.exists() {
        fs::remove_dir_all(&scratch)?;
    }
    let made = scratch.join("made");
    fs::create_dir_all(&made)?;
    let python = clients::install_tools(root)?;

    let program = build(root, &python, profile, musl.as_deref())?;
    let system = match (OS, musl) {
        ("linux", Some(_)) => "linux-musl",
        ("linux", None) => "linux-gnu",
        (other, _) => other,
    };
    if OS == "linux" {
        check_static(&program)?;
    }
    let line = format!("-m pip wheel --quiet --no-deps --wheel-dir {SCRATCH}/made .");
    Step::of("wheel of the client", &python, &line).run(root)?;

    let name = format!("rs2p-{VERSION}-{ARCH}-{system}");
    fill(&scratch.join(&name), &program, root)?;
    // Only GNU tar has these options.
    let options =
        if OS == "linux" { "--owner=0 --group=0 --numeric-owner --sort=name" } else { "" };
    Step::new("archive", &format!("tar {options} -czf made/{name}.tar.gz {name}")).run(&scratch)?;
    pack_for_npm(root, &scratch, &program)?;

    fs::create_dir_all(&out)?;
    let mut files = Vec::new();
    for entry in fs::read_dir(&made)? {
        let name = entry?.file_name();
        fs::rename(made.join(&name), out.join(&name))?;
        files.push(name.to_string_lossy().into_owned());
    }
    files.sort();
    let sum = if OS == "macos" { &["shasum", "-a", "256"][..] } else { &["sha256sum"] };
    let sums = output(Command::new(sum[0]).args(&sum[1..]).args(&files).current_dir(&out))?;
    fs::write(out.join("SHA256SUMS"), sums)?;
    Ok(files)
}

/// Packs the client for Node.js into `made`, without and with the program, and the program alone.
fn pack_for_npm(root: &Path, scratch: &Path, program: &Path) -> Result<(), Box<dyn Error>> {
    let npm = if cfg!(windows) { "npm.cmd" } else { "npm" };
    let pack = format!("{npm} pack --ignore-scripts --loglevel error");
    let client = format!("rs2p-{VERSION}.tgz");
    Step::new("npm package of the client", &format!("{pack} --pack-destination"))
        .arg(scratch.join("made").to_string_lossy())
        .run(&root.join("clients/node"))?;
    Step::new("unpack", &format!("tar -xzf made/{client}")).run(scratch)?;

    let (folder, file) = (scratch.join("package"), format!("bin/rs2p{EXE_SUFFIX}"));
    fs::create_dir(folder.join("bin"))?;
    fs::copy(program, folder.join(&file))?;
    let names = output(Command::new("node").args(["-p", "process.platform + ' ' + process.arch"]))?;
    let (os, cpu) = names.trim().split_once(' ').ok_or("node has not named its platform")?;
    let mut manifest: Value = serde_json::from_slice(&fs::read(folder.join("package.json"))?)?;
    manifest["files"].as_array_mut().ok_or("package.json lists no files")?.push(json!("bin"));
    manifest["bin"] = json!({ "rs2p": file });
    manifest["os"] = json!([os]);
    manifest["cpu"] = json!([cpu]);
    fs::write(folder.join("package.json"), serde_json::to_vec_pretty(&manifest)?)?;
    Step::new("npm package", &pack).run(&folder)?;
    fs::rename(folder.join(client), scratch.join(format!("made/rs2p-{VERSION}-{os}-{cpu}.tgz")))?;

    // With a name for each platform, a registry and a lock file can hold the programs of all.
    let alone = json!({
        "name": format!("rs2p-program-{os}-{cpu}"), "version": VERSION, "license": manifest["license"],
        "files": ["bin", "LICENSE-*"], "os": [os], "cpu": [cpu], "bin": manifest["bin"],
    });
    fs::write(folder.join("package.json"), serde_json::to_vec_pretty(&alone)?)?;
    Ok(Step::new("npm package of the program", &format!("{pack} --pack-destination ../made"))
        .run(&folder)?)
}

/// The musl target of this machine, if its standard library and its C compiler are installed.
fn musl_target(root: &Path) -> Option<String> {
    let target = format!("{ARCH}-unknown-linux-musl");
    let arguments = ["--print", "target-libdir", "--target", &target];
    let library = output(Command::new("rustc").args(arguments).current_dir(root)).ok()?;
    let has_compiler = Step::new("C compiler", "musl-gcc --version").succeeds(root);
    (Path::new(library.trim()).is_dir() && has_compiler).then_some(target)
}

/// Builds the wheel into `made`, and returns the path of a copy of its program.
fn build(
    root: &Path,
    python: &Path,
    profile: &str,
    musl: Option<&str>,
) -> Result<PathBuf, Box<dyn Error>> {
    // The programs in `target` itself are those of the tests.
    let mut line = format!(
        "build --locked --profile {profile} --target-dir ../../target/outside --out ../../{SCRATCH}/made"
    );
    if let Some(musl) = musl {
        line += &format!(" --target {musl} --compatibility musllinux_1_2");
    }
    if OS == "linux" {
        // A static program needs no C library of the system.
        line += " --auditwheel skip --compatibility manylinux2014";
        // Cargo passes this to the program alone. Procedural macros cannot be static.
        line += " -- -C target-feature=+crt-static";
    }
    let mut wheel = Step::of("wheel", &python.with_file_name("maturin"), &line);
    if OS == "windows" {
        // The program would need VCRUNTIME140.dll. The C code of dependencies has to use the same runtime.
        wheel = wheel.env("RUSTFLAGS", "-C target-feature=+crt-static");
    }
    wheel.run(&root.join("clients/python"))?;
    let line = "-m pip install --quiet --no-index --find-links made --target wheel rs2p";
    Step::of("unpack", python, line).run(&root.join(SCRATCH))?;
    Ok(root.join(format!("{SCRATCH}/wheel/bin/rs2p{EXE_SUFFIX}")))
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
    fs::copy(program, create(&format!("bin/rs2p{EXE_SUFFIX}"))?)?;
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

/// The folder of the packages.
pub(crate) const OUT: &str = "target/archive";

const SCRATCH: &str = "target/packaging";
const VERSION: &str = env!("CARGO_PKG_VERSION");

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
    fn the_manifest_for_git_describes_the_client_for_node() {
        let [root, client]: [Value; 2] =
            [include_str!("../../package.json"), include_str!("../../clients/node/package.json")]
                .map(|it| serde_json::from_str(&it.replace("clients/node/", "")).unwrap());
        for field in ["name", "version", "license", "engines", "main", "types", "exports"] {
            assert_eq!(root[field], client[field], "{field}");
        }
        assert_eq!(root["version"], VERSION);
    }

    #[test]
    fn the_manifest_for_git_describes_the_client_for_python() {
        let manifests = [
            include_str!("../../pyproject.toml"),
            include_str!("../../clients/python/pyproject.toml"),
        ];
        for field in ["name", "description", "license", "requires-python", "dependencies"] {
            let start = format!("{field} = ");
            let [root, client] = manifests.map(|it| it.lines().find(|it| it.starts_with(&start)));
            assert_eq!(root, client, "{field}");
        }
    }

    #[test]
    fn the_clients_have_copies_of_the_licences() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for file in ["LICENSE-APACHE", "LICENSE-MIT"] {
            let read = |folder| fs::read_to_string(root.join(folder).join(file)).unwrap();
            assert_eq!([read("clients/node"), read("clients/python")], [read("."), read(".")]);
        }
    }

    #[test]
    #[cfg(all(target_os = "linux", not(target_feature = "crt-static")))]
    fn a_dynamic_program_is_rejected() {
        let error = check_static(&std::env::current_exe().unwrap()).unwrap_err();
        assert!(error.to_string().contains("linked dynamically"), "{error}");
    }
}
