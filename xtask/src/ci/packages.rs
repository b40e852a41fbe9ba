//! The README's program and `rs2p` build and run outside the checkout, from the `.crate` files and
//! from a git URL.
//!
//! Both sources are made from the working tree, including changes that are not committed. All builds
//! are unoptimized, use the versions of `Cargo.lock`, and share a target directory.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs, process};

use super::{Outcome, Verdict};
use crate::step::Step;
use crate::tools;
use crate::workspace::{Package, Workspace};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

pub(super) fn check(workspace: &Workspace) -> Verdict {
    let readme = workspace.text("README.md").unwrap_or_default();
    let example = Example::first_in(&readme)
        .ok_or("README.md needs a `rust` block with `fn main`, and its output in a `text` block")?;
    let directory = env::temp_dir().join(format!("rs2p-packages-{}", process::id()));
    fs::create_dir(&directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    let user = User { workspace, directory };
    let result = user.try_crate_files(&example).and_then(|()| user.try_git(&example));
    let directory = user.directory.display();
    result.map_err(|error| format!("{error}\nThe files remain in {directory}"))?;
    fs::remove_dir_all(&user.directory)?;
    Ok(Outcome::Passed)
}

/// Builds what a user builds, in a directory outside the checkout.
struct User<'a> {
    workspace: &'a Workspace,
    directory: PathBuf,
}

impl User<'_> {
    fn try_crate_files(&self, example: &Example<'_>) -> Result {
        let root = &self.workspace.root;
        Step::new("fetch", "cargo fetch --locked").run(root)?;
        let mut line = "cargo package --quiet --offline --allow-dirty --no-verify".to_owned();
        let mut patches = "[patch.crates-io]\n".to_owned();
        for package in self.workspace.published() {
            line += &format!(" -p {}", package.name);
            patches += &format!("{} = {{ path = '{}' }}\n", package.name, self.unpacked(package));
        }
        Step::new("package", &line).arg("--target-dir").arg(self.path("")).run(root)?;
        self.workspace.published().try_for_each(|package| self.unpack(package))?;
        // The unpacked crates stand in for the registry, for all builds below `crates`.
        write(&self.directory.join("crates/.cargo/config.toml"), &patches)?;

        let version = &format!("'{VERSION}'");
        self.run_example("crates", example, version)?;
        let program =
            self.workspace.published().find(|package| package.name == PROGRAM).ok_or(PROGRAM)?;
        self.run_program("crates", &["--path", &self.unpacked(program)])?;

        // The program has compiled the other libraries, except for `rs2p-nat`, which takes minutes.
        let in_program = |name: &str| {
            name == "rs2p-nat" || program.dependencies.iter().any(|it| it.name == name && !it.dev)
        };
        let others =
            self.workspace.published().filter(|it| it.name != PROGRAM && !in_program(&it.name));
        let project = self.project("crates/libraries", "fn main() {}\n", others, version)?;
        Ok(self.cargo("libraries from crates", "check").run(&project)?)
    }

    fn try_git(&self, example: &Example<'_>) -> Result {
        let repository = self.path("git/rs2p");
        fs::create_dir_all(&repository)?;
        Step::new("git", "git init --quiet --bare").arg(&repository).run(&self.directory)?;
        let commit = "-c user.name=xtask -c user.email= -c commit.gpgsign=false \
            commit --quiet --no-verify --message snapshot";
        for command in ["add --all", commit] {
            let step = Step::new("git", &format!("git --work-tree . {command}"));
            step.env("GIT_DIR", &repository).run(&self.workspace.root)?;
        }
        let url = format!("file://{repository}");
        self.run_example("git", example, &format!("{{ git = '{url}' }}"))?;
        // Cargo takes the build of an earlier snapshot for current, unless its profile differs.
        let units = 256 + process::id();
        let setting = |it: &Package| {
            format!("--config=profile.dev.package.{}.codegen-units={units}", it.name)
        };
        let settings: Vec<_> = self.workspace.published().map(setting).collect();
        let mut arguments = vec!["--git", &url, PROGRAM];
        arguments.extend(settings.iter().map(String::as_str));
        self.run_program("git", &arguments)
    }

    fn unpack(&self, package: &Package) -> Result {
        let file = self.path(&format!("package/{}-{VERSION}.crate", package.name));
        let crates = self.directory.join("crates");
        fs::create_dir_all(&crates)?;
        // With the fixed times of the archive, cargo would take an earlier build for current.
        Step::new("unpack", "tar -xzmf").arg(file).output(&crates, "")?;
        let unpacked = PathBuf::from(self.unpacked(package));
        for file in ["LICENSE-APACHE", "LICENSE-MIT", "README.md"] {
            if !unpacked.join(file).is_file() {
                return Err(format!("the package {} has no {file}", package.name).into());
            }
        }
        if unpacked.join("tests").exists() {
            let name = &package.name;
            return Err(format!("{name} packages its tests: set `include.workspace = true`").into());
        }
        Ok(())
    }

    fn run_example(&self, source: &str, example: &Example<'_>, requirement: &str) -> Result {
        let is_used = |it: &&Package| example.code.contains(&(it.name.replace('-', "_") + "::"));
        let used = self.workspace.published().filter(is_used);
        let project = self.project(&format!("{source}/readme"), example.code, used, requirement)?;
        let name = format!("README from {source}");
        self.cargo(&name, "build").run(&project)?;
        // `cargo run` would wait for the builds of other steps, which outlast its time limit.
        let program = self.workspace.root.join("target/outside/debug/readme");
        expect(&Step::new(name, "").arg(program.to_string_lossy()), &project, "", example.output)
    }

    fn run_program(&self, source: &str, location: &[&str]) -> Result {
        let (name, directory) = (format!("rs2p from {source}"), self.directory.join(source));
        let install = self.cargo(&name, "install --locked --debug --root installed");
        location.iter().fold(install, |step, word| step.arg(*word)).run(&directory)?;
        let home = self.path(source);
        let node = Step::new(name, "installed/bin/rs2p sync --memory");
        let node = ["APPDATA", "HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_RUNTIME_DIR"]
            .into_iter()
            .fold(node, |node, variable| node.env(variable, &home));
        // Within the workspace, other crates turn on features that the program may lack: these
        // values need those of serde_json for exact floats and for the order of fields.
        let script = "set colour green\nget colour\nset x 'json:[94.52706955539223,\
            {\"ext\":{\"type\":1,\"data\":\"00\"}}]'\nget x\nquit\n";
        let printed = "green\n[94.52706955539223,{\"ext\":{\"type\":1,\"data\":\"00\"}}]\n";
        expect(&node, &directory, script, printed)
    }

    /// Creates a program that depends on tokio and on `packages`.
    fn project<'p>(
        &self,
        name: &str,
        code: &str,
        packages: impl Iterator<Item = &'p Package>,
        requirement: &str,
    ) -> Result<PathBuf> {
        let project = self.directory.join(name);
        let mut manifest = MANIFEST.to_owned();
        manifest.extend(packages.map(|it| format!("{} = {requirement}\n", it.name)));
        write(&project.join("Cargo.toml"), &manifest)?;
        write(&project.join("src/main.rs"), code)?;
        fs::copy(self.workspace.root.join("Cargo.lock"), project.join("Cargo.lock"))?;
        Ok(project)
    }

    fn cargo(&self, name: &str, command: &str) -> Step {
        tools::cargo_outside(&self.workspace.root, name, command)
    }

    fn unpacked(&self, package: &Package) -> String {
        self.path(&format!("crates/{}-{VERSION}", package.name))
    }

    fn path(&self, relative: &str) -> String {
        self.directory.join(relative).to_string_lossy().into_owned()
    }
}

/// A program of the README, and what it prints.
#[derive(Debug, PartialEq)]
struct Example<'a> {
    code: &'a str,
    output: &'a str,
}

impl<'a> Example<'a> {
    fn first_in(page: &'a str) -> Option<Self> {
        let mut blocks = page.split("```").skip(1).step_by(2).filter_map(|it| it.split_once('\n'));
        let (_, code) = blocks.find(|(kind, code)| *kind == "rust" && code.contains("fn main"))?;
        let (_, output) = blocks.next().filter(|(kind, _)| *kind == "text")?;
        Some(Self { code, output })
    }
}

fn expect(step: &Step, directory: &Path, input: &str, expected: &str) -> Result {
    println!("==> run: {}", step.line());
    let output = step.output(directory, input)?;
    if output != expected {
        return Err(format!("`{}` printed {output:?} instead of {expected:?}", step.line()).into());
    }
    print!("{output}");
    Ok(())
}

fn write(file: &Path, text: &str) -> Result {
    fs::create_dir_all(file.parent().unwrap_or(file))?;
    Ok(fs::write(file, text)?)
}

/// All members inherit the version of the workspace.
const VERSION: &str = env!("CARGO_PKG_VERSION");

const PROGRAM: &str = "rs2p-cli";

const MANIFEST: &str = "[package]\nname = 'readme'\nedition = '2024'\n[workspace]\n\
    [dependencies]\ntokio = { version = '1', features = ['macros', 'rt-multi-thread'] }\n";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_is_the_first_program_with_the_output_below_it() {
        let page =
            "```rust\nlet a;\n```\n```rust\nfn main() {}\n```\nprints\n```text\nhello\n```\n";
        let expected = Example { code: "fn main() {}\n", output: "hello\n" };
        assert_eq!(Example::first_in(page), Some(expected));
        assert_eq!(Example::first_in(&page.replace("text", "sh")), None);
    }

    #[test]
    fn the_readme_has_an_example() {
        assert!(Example::first_in(include_str!("../../../README.md")).is_some());
    }
}
