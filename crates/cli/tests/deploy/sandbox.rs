//! The namespaces in which each test runs, its tools, and its deadline.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};
use std::{env, fs, thread};

use serde_json::Value;
use tempfile::TempDir;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_rs2p");
pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Far longer than any step takes on a busy machine.
const DEADLINE: Duration = Duration::from_secs(180);

/// Whether the test has a network, mounts and processes of its own. If not, this runs the test again
/// with them, and the caller returns. All processes end with the test.
pub(crate) fn is_inside() -> bool {
    const INSIDE: &str = "DEPLOY_TEST_IS_INSIDE";
    if env::var_os(INSIDE).is_some() {
        run(Command::new("ip").args(["link", "set", "lo", "up"]));
        return true;
    }
    let mut command = Command::new("timeout");
    command.args([
        "--signal=KILL",
        "15m",
        "unshare",
        "--net",
        "--pid",
        "--mount-proc",
        "--kill-child",
    ]);
    if !nix::unistd::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    let name = thread::current().name().unwrap().to_owned();
    command.arg(env::current_exe().unwrap()).args(["--ignored", "--nocapture", "--exact", &name]);
    let tools = format!("{ROOT}/target/tools");
    let path = format!("{}:/usr/sbin:{tools}/bin:{tools}/conda/bin", env::var("PATH").unwrap());
    let files = TempDir::new().unwrap();
    command.env_clear().env(INSIDE, "1").env("PATH", path).env("TMPDIR", files.path());
    let log = run(&mut command);
    println!("{log}");
    assert!(log.contains("ok. 1 passed"));
    false
}

/// Whether processes and files can belong to other users than root. That needs the real root.
pub(crate) fn has_users() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap();
    map.split_whitespace().nth(2) != Some("1")
}

/// Runs a command that has to succeed, and returns its output.
pub(crate) fn run(command: &mut Command) -> String {
    try_run(command).unwrap_or_else(|error| panic!("{error}"))
}

pub(crate) fn try_run(command: &mut Command) -> Result<String, String> {
    let done = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    let [output, errors] = [&done.stdout, &done.stderr].map(|it| String::from_utf8_lossy(it));
    if done.status.success() {
        Ok(output.into_owned())
    } else {
        Err(format!("{command:?}: {}\n{output}{errors}", done.status))
    }
}

/// Repeats an attempt until it succeeds.
pub(crate) fn until<T>(what: &str, mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let now = || SystemTime::UNIX_EPOCH.elapsed().unwrap();
    let start = now();
    loop {
        let result = attempt();
        let waited = now().saturating_sub(start);
        match result {
            Ok(value) if waited.as_secs() == 0 => return value,
            Ok(value) => {
                println!("waited {waited:.1?} for {what}");
                return value;
            }
            Err(error) => assert!(waited < DEADLINE, "waited in vain for {what}: {error}"),
        }
        thread::sleep(Duration::from_millis(100));
    }
}

/// A file of the repository.
pub(crate) fn read(path: &str) -> String {
    fs::read_to_string(format!("{ROOT}/{path}")).unwrap()
}

/// The documents of a YAML file of the repository.
pub(crate) fn read_yaml(path: &str) -> Vec<Value> {
    let convert =
        "import json, sys, yaml; print(json.dumps([*yaml.safe_load_all(open(sys.argv[1]))]))";
    let mut python = Command::new(format!("{ROOT}/target/tools/kubernetes/bin/python"));
    serde_json::from_str(&run(python.args(["-c", convert, path]).current_dir(ROOT))).unwrap()
}

/// The words after `prefix` of the manual's commands that begin with it.
pub(crate) fn commands_of_manual(prefix: &str) -> Vec<Vec<String>> {
    let page = read("docs/operations/service.md");
    let lines = page.lines().filter_map(|line| line.strip_prefix(prefix)?.split(" # ").next());
    let commands: Vec<_> = lines.map(words).collect();
    assert!(!commands.is_empty(), "the manual has no `{prefix}`");
    commands
}

/// Creates `network.key` and `http.token` as the manual does, and returns the token.
pub(crate) fn create_secrets(directory: &Path) -> String {
    run(Command::new(PROGRAM).args(["network", "new", "network.key"]).current_dir(directory));
    let script = commands_of_manual("(umask ").remove(0).join(" ");
    run(Command::new("sh").args(["-ec", &format!("(umask {script}")]).current_dir(directory));
    fs::read_to_string(directory.join("http.token")).unwrap().trim().to_owned()
}

pub(crate) fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

/// The items of a list, which can be absent.
pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> + Clone {
    value.as_array().into_iter().flatten()
}

pub(crate) fn texts(value: &Value) -> Vec<String> {
    items(value).map(|item| text(item).to_owned()).collect()
}
