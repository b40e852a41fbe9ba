//! `rs2p network ring`, and `rs2p health --safe`. `manual::ring_on_three_machines` runs the files of the former.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use rs2p_testkit::{feed, run};
use tempfile::TempDir;

use super::node::{Node, rs2p};

#[test]
fn the_folder_has_the_shipped_files_and_keeps_each_secret_from_those_who_do_not_need_it() {
    let home = TempDir::new().unwrap();
    let words = ["network", "ring", "ring", "10.0.0.11", "10.0.0.12,10.0.0.13"];
    run(&mut rs2p(&home, &words));
    let read = |file: &str| fs::read_to_string(home.path().join("ring").join(file));
    let unit = include_str!("../../../../deploy/systemd/rs2p.service");
    assert_eq!(read("member/rs2p.service").unwrap(), unit);
    let scrapes = include_str!("../../../../deploy/prometheus/prometheus.yml");
    assert_eq!(read("prometheus.yml").unwrap(), scrapes);
    let alerts = include_str!("../../../../deploy/prometheus/alerts.yml");
    assert_eq!(read("alerts.yml").unwrap(), alerts);
    let page = include_str!("../../../../docs/operations/deploy.md");
    assert!(page.contains(&read("member/ring.conf").unwrap()));
    assert!(read("network.key.admin").is_ok() && read("member/network.key.admin").is_err());
    for path in ["ring", "ring/member", "ring/member/tls.key", "ring/http.token"] {
        assert_eq!(fs::metadata(home.path().join(path)).unwrap().permissions().mode() & 0o77, 0);
    }

    let key = read("network.key").unwrap();
    assert_eq!(feed(&mut rs2p(&home, &words), "").status.code(), Some(1));
    assert_eq!(read("network.key").unwrap(), key);
}

#[test]
fn hosts_are_names_or_addresses_and_a_wrong_list_writes_nothing() {
    let home = TempDir::new().unwrap();
    let refusal = |folder, hosts: &str| {
        let done = feed(&mut rs2p(&home, &["network", "ring", folder, hosts]), "");
        assert_eq!(done.status.code(), Some(2), "{hosts}");
        String::from_utf8(done.stderr).unwrap()
    };
    let malformed = ["c:4446", "$(id)", "10.0.0.256", "10.0.0.1O", "10.O.0.1", "0x0a.0.0.1", "7"];
    let not_of_a_machine = ["0.0.0.0", "224.0.0.1", "255.255.255.255", "fe80::1"];
    for host in malformed.into_iter().chain(not_of_a_machine) {
        assert!(refusal("ring", &format!("a,b,{host}")).contains(host), "{host}");
    }
    assert!(refusal("ring", "a,b").contains("three"));
    assert!(refusal("ring", "a,b,A").contains("a is listed twice"));
    assert!(refusal("ring", "a,10.0.0.1,::ffff:10.0.0.1").contains("10.0.0.1 is listed twice"));
    assert!(refusal("10.0.0.1", "a,b,c").contains("name the folder"));
    run(&mut rs2p(&home, &["network", "ring", "names", "1a,1.test,10.0.0.1.example.org"]));
    run(&mut rs2p(&home, &["network", "ring", "ring", "a.test", "fd00::1", "[fd00::2]"]));
    for file in ["client.sh", "prometheus.yml", "member/ring.conf"] {
        let text = fs::read_to_string(home.path().join("ring").join(file)).unwrap();
        assert!(["a.test:44", "[fd00::1]:44", "[fd00::2]:44"].iter().all(|it| text.contains(it)));
    }
}

#[test]
fn a_ready_ring_is_safe_only_while_it_can_spare_a_member() {
    let mut ring = Node::chord_ring_with(3, &["--partition", "consistency"]);
    run(&mut ring[0].command(&["health", "--safe", "--wait", "1m"]));
    ring.pop().unwrap().kill();
    rs2p_testkit::until("a ready member that is not safe", || {
        let done = feed(&mut ring[0].command(&["health", "--safe", "--wait", "1s"]), "");
        assert_eq!(done.status.code(), Some(1), "{done:?}");
        let text = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
        if text.contains("stop no member") { Ok(()) } else { Err(text) }
    });
    run(&mut ring[0].command(&["health", "--wait", "1m"]));
}
