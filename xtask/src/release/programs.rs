//! Compiles the tests and examples of a release against today's crates.
//!
//! It calls the compiler itself, with the libraries of the profile `optimized`. Cargo would build all of them again
//! for another workspace, and would optimize the tests, which takes longer than they run.

use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::Value;

use super::Result;
use crate::step::Step;
use crate::test::cargo_test;
use crate::workspace::{Dependency, Package, Target, Workspace};

/// An integration test or an example of the release.
pub(super) struct Program<'a> {
    /// `PACKAGE/TARGET`, or `PACKAGE/examples/TARGET`.
    pub(super) name: String,
    /// That of its package.
    pub(super) directory: PathBuf,
    package: &'a Package,
    target: &'a Target,
}

impl<'a> Program<'a> {
    pub(super) fn all(release: &'a Workspace) -> Vec<Self> {
        let packages = release.facade().into_iter().chain(release.layers());
        let targets = packages.flat_map(|it| it.targets.iter().map(move |target| (it, target)));
        let tests = targets.filter(|(_, target)| ["test", "example"].contains(&&*target.kind));
        tests.map(|(package, target)| Self::new(release, package, target)).collect()
    }

    fn new(release: &Workspace, package: &'a Package, target: &'a Target) -> Self {
        let kind = if target.kind == "example" { "examples/" } else { "" };
        let directory = release.root.join(package.manifest.trim_end_matches("Cargo.toml"));
        Self { name: format!("{}/{kind}{}", package.name, target.name), directory, package, target }
    }

    /// Whether its package has a program.
    pub(super) fn has_program(&self) -> bool {
        self.package.targets.iter().any(|target| target.kind == "bin")
    }
}

/// Today's build.
pub(super) struct Compiler {
    libraries: Vec<Library>,
    /// The directory of the programs, `target/optimized`.
    build: PathBuf,
}

struct Library {
    package: String,
    version: String,
    /// As code names it.
    name: String,
    file: String,
}

impl Compiler {
    pub(super) fn new(today: &Workspace, release: &Workspace) -> Result<Self> {
        let build = cargo_test(
            "build",
            "--profile optimized --tests --no-run --message-format=json-render-diagnostics",
        );
        let messages = build.capture(&today.root)?;
        let messages = messages.lines().map(serde_json::from_str);
        let mut messages: Vec<Value> = messages.collect::<std::result::Result<_, _>>()?;
        // A library that build scripts use exists a second time, without optimization.
        messages.sort_by_key(|it| it["profile"]["opt_level"] == "0");
        let program = messages
            .iter()
            .find(|it| it["target"]["kind"][0] == "bin" && it["profile"]["test"] == false);
        let program = program.and_then(|it| it["executable"].as_str());
        let build =
            program.and_then(|it| Path::new(it).parent()).ok_or("cargo has built no program")?;
        let libraries = messages.iter().filter_map(Library::read).collect();
        let mut compiler = Self { libraries, build: build.to_owned() };
        fs::create_dir_all(compiler.build.join(OUTPUT))?;
        compiler.use_testkit_of(release)?;
        Ok(compiler)
    }

    /// The step that compiles a program, and the path of the result.
    pub(super) fn compile(&self, program: &Program<'_>) -> (Step, String) {
        let output = self.path(&format!("{OUTPUT}/{}", program.name.replace('/', "-")));
        (self.rustc(program, &output).arg("--test"), output)
    }

    /// The test kit is no public API, so the release's tests get their own.
    fn use_testkit_of(&mut self, release: &Workspace) -> Result<()> {
        let package = release.packages.iter().find(|it| it.name == TESTKIT).ok_or(TESTKIT)?;
        let testkit = Program::new(release, package, package.targets.first().ok_or(TESTKIT)?);
        self.libraries.retain(|library| library.package != TESTKIT);
        let (name, file) =
            (testkit.target.name.clone(), self.path(&format!("{OUTPUT}/libtestkit.rlib")));
        self.rustc(&testkit, &file).arg("--crate-type=lib").capture(&testkit.directory)?;
        self.libraries.push(Library {
            package: TESTKIT.to_owned(),
            version: String::new(),
            name,
            file,
        });
        Ok(())
    }

    fn rustc(&self, program: &Program<'_>, output: &str) -> Step {
        let Program { package, target, .. } = program;
        let line = format!(
            "rustc --edition={} --crate-name={} --cap-lints=allow -Cdebug-assertions=off -Coverflow-checks=on",
            target.edition,
            target.name.replace('-', "_")
        );
        let step = Step::new(format!("compile the released {}", program.name), &line)
            .arg(&target.source)
            .arg(format!("-o{output}"))
            .arg(format!("-Ldependency={}", self.path("deps")))
            .env("CARGO_MANIFEST_DIR", program.directory.to_string_lossy())
            .env("CARGO_PKG_VERSION", env!("CARGO_PKG_VERSION"))
            .env("CARGO_BIN_EXE_rs2p", self.path("rs2p"))
            .env("CARGO_BIN_EXE_simnet", self.path("simnet"));
        let features = package.features.keys().filter(|it| *it != "nat");
        let features = features.map(|it| format!("--cfg=feature=\"{it}\""));
        // A dependency that is missing fails the programs that use it.
        let own = self.libraries.iter().find(|it| it.package == package.name);
        let used = package.dependencies.iter().filter_map(|it| self.find(it)).chain(own);
        features
            .chain(used.map(|it| format!("--extern={}={}", it.name, it.file)))
            .fold(step, Step::arg)
    }

    fn find(&self, dependency: &Dependency) -> Option<&Library> {
        self.libraries.iter().find(|library| {
            library.package == dependency.name
                && (dependency.local || series(&library.version) == series(&dependency.requirement))
        })
    }

    fn path(&self, relative: &str) -> String {
        self.build.join(relative).to_string_lossy().into_owned()
    }
}

impl Library {
    /// From a message of cargo. The id of a package is `SOURCE#NAME@VERSION`, or `PATH/NAME#VERSION`.
    fn read(message: &Value) -> Option<Self> {
        let (path, end) = message["package_id"].as_str()?.rsplit_once('#')?;
        let (package, version) = end.split_once('@').unwrap_or((path.rsplit('/').next()?, end));
        let files = message["filenames"].as_array()?.iter().filter_map(Value::as_str);
        let is_macro = message["target"]["kind"][0] == "proc-macro";
        let file = files.into_iter().find(|it| is_macro || it.ends_with(".rlib"))?.to_owned();
        let name = message["target"]["name"].as_str()?.to_owned();
        Some(Self { package: package.to_owned(), version: version.to_owned(), name, file })
    }
}

/// What compatible versions share: `1` of `1.2.3`, and `0.10` of `^0.10.3`.
fn series(version: &str) -> Vec<&str> {
    let parts = version.trim_start_matches(['^', '~']).split('.');
    parts.clone().take(1 + parts.take_while(|part| *part == "0").count()).collect()
}

/// Beside `deps`, because tests find the programs from their own path.
const OUTPUT: &str = "released";
const TESTKIT: &str = "rs2p-testkit";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_requirement_selects_among_several_versions_of_a_library() {
        assert_eq!(series("^0.10"), series("0.10.3"));
        assert_eq!(series("^1.12"), series("1.13.0"));
        assert_ne!(series("^0.10.3"), series("0.9.2"));
    }
}
