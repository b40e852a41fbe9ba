//! Versions of a small crate pass through rustdoc, the listing and the comparison.

use std::io::Write as _;
use std::process::{Command, Stdio};

use super::*;
use crate::api::RUSTDOC_FLAGS;
use crate::api::compare::breaks;

const RELEASE: &str = "
    mod inner {
        #[derive(Clone)]
        pub struct Config { pub port: u16 }
        pub struct Node { id: u8 }
        impl Node { pub fn start(config: &Config) -> Option<Node> { None } }
    }
    pub use inner::{Config, Node};
    pub enum Mode { Fast, Safe { copies: u8 } }
    #[non_exhaustive] pub enum Error { Full }
    pub trait Layer { fn tick(&mut self); }
    pub fn connect() {}
    #[doc(hidden)] pub fn internal() {}
";

fn listing(source: &str) -> Listing {
    let mut rustdoc = Command::new("rustdoc")
        .args(["-", "--crate-name=rs2p_x", "--crate-type=lib", "--edition=2024", "-o", "-"])
        .args(RUSTDOC_FLAGS.split(' '))
        .arg("--document-hidden-items")
        .env("RUSTC_BOOTSTRAP", "1")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    rustdoc.stdin.take().unwrap().write_all(source.as_bytes()).unwrap();
    let output = rustdoc.wait_with_output().unwrap();
    list(&[], &[serde_json::from_slice(&output.stdout).unwrap()]).unwrap()
}

fn changed(edits: &[(&str, &str)]) -> Listing {
    let edit = |source: String, (old, new): &(&str, &str)| {
        assert!(source.contains(old), "{old}");
        source.replace(old, new)
    };
    listing(&edits.iter().fold(RELEASE.to_owned(), edit))
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn each_kind_of_break_is_found() {
    let cases = [
        ("pub fn connect() {}", "", "removed: fn rs2p_x::connect()"),
        ("#[doc(hidden)] pub fn internal() {}", "", "removed: fn rs2p_x::internal()"),
        ("config: &Config", "config: Config", "changed: fn rs2p_x::Node::start(&rs2p_x::Config)"),
        ("port: u16", "port: u32, pub host: u8", "changed: field rs2p_x::Config::port: u16"),
        ("", "", "changed: exhaustive rs2p_x::Config { port }"),
        ("Fast,", "Fast, Slow,", "changed: exhaustive rs2p_x::Mode { Fast, Safe }"),
        ("copies: u8", "copies: u8, more: u8", "changed: variant rs2p_x::Mode::Safe { copies }"),
        ("{ Full }", "{ Empty }", "removed: variant rs2p_x::Error::Full"),
        ("fn tick(", "fn stop(&self); fn tick(", "needs a default: rs2p_x::Layer::stop"),
        ("#[derive(Clone)]", "", "removed: impl rs2p_x::Config: Clone"),
        ("id: u8", "id: std::cell::Cell<u8>", "removed: impl rs2p_x::Node: RefUnwindSafe"),
        ("", "", "removed: impl rs2p_x::Node: Sync"),
        ("pub trait", "pub enum New { A } pub trait", "needs #[non_exhaustive]: rs2p_x::New"),
    ];
    let found = breaks(&listing(RELEASE), &changed(&cases.map(|(old, new, _)| (old, new))));
    for (_, _, expected) in cases {
        assert!(found.iter().any(|it| it.starts_with(expected)), "{expected}: {found:#?}");
    }
    assert_eq!(found.len(), cases.len(), "{found:#?}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn additions_moves_and_renames_with_an_alias_are_no_breaks() {
    let current = changed(&[
        ("inner", "moved"),
        ("Node", "Peer"),
        ("config:", "options:"),
        ("id: u8", "id: u8, age: u64"),
        ("{ Full }", "{ Full, Empty { why: u8 } }"),
        ("fn tick(&mut self);", "fn tick(&mut self) {} fn stop(&self) {}"),
        ("pub fn connect", "#[deprecated] pub type Node = Peer; #[doc(hidden)] pub fn connect"),
        ("pub trait", "#[non_exhaustive] pub struct New; pub trait Other { fn a(); } pub trait"),
    ]);
    assert_eq!(breaks(&listing(RELEASE), &current), [""; 0]);
}

#[test]
fn a_feature_keeps_what_it_enables_through_others() {
    let with = |table: &[(&str, &str)]| {
        let entry = |(name, other): &(&str, &str)| ((*name).to_owned(), vec![(*other).to_owned()]);
        features("rs2p", &table.iter().map(entry).collect())
    };
    let released = with(&[("tls", "net"), ("net", "dep:tokio")]);
    let split = with(&[("tls", "keys"), ("keys", "net"), ("net", "dep:tokio")]);
    assert_eq!(breaks(&released, &split), [""; 0]);
    assert_eq!(breaks(&released, &with(&[("tls", "dep:tokio"), ("net", "dep:tokio")])).len(), 1);
    assert_eq!(breaks(&released, &with(&[("net", "dep:tokio")])).len(), 2);
}
