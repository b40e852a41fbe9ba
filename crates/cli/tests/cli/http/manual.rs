//! The `curl` commands of the manual, which share the variables of one shell.

use std::path::Path;
use std::process::Command;

use rs2p_testkit::{Process, skip};

use super::client::start;

#[test]
fn the_requests_of_the_manual_work() {
    if ["curl", "jq"].iter().any(|tool| Command::new(tool).arg("--version").output().is_err()) {
        assert!(!std::env::var("CI").is_ok_and(|ci| ci == "true"), "this test needs curl and jq");
        return skip("the requests of the manual: needs curl, jq");
    }
    let (node, client) = start("chord", &[]);
    let page = include_str!("../../../../../docs/operations/http.md");
    let blocks = page.split("```bash").skip(1).filter_map(|rest| rest.split("```").next());
    let script = blocks.collect::<String>().replace("localhost:4480", &client.address);
    let programs = Path::new(env!("CARGO_BIN_EXE_rs2p")).parent().unwrap().display();
    let mut shell = Command::new("timeout");
    shell.args(["60", "bash", "-eo", "pipefail", "-c", &script]).env_clear();
    shell.env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
    shell.envs(["HOME", "XDG_DATA_HOME", "XDG_RUNTIME_DIR"].map(|name| (name, node.directory())));
    let mut shell = Process::start(&mut shell);
    let mut lines = std::iter::from_fn(|| shell.next_line());
    let printed: String = lines.by_ref().take_while(|line| line != "event: caught_up").collect();
    for shown in script.lines().filter_map(|line| Some(line.split_once(" # ")?.1)) {
        assert!(printed.contains(shown), "{shown} is not in {printed}");
    }
    // The last command is a watch, which ends with the node.
    node.quit();
    assert!(lines.any(|line| line == "event: end"), "{printed}");
    assert!(shell.wait().success());
}
