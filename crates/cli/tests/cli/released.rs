//! Scripts written against a release keep working: the program has every line of `tests/released/`.
//!
//! With `RECORD_RELEASE=NAME`, these tests write the listings of a new release instead.

mod json;
mod options;
mod statuses;

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

/// Facts about the program, one in each line.
type Listing = BTreeSet<String>;

/// Checks the listings of all releases on one topic. `probe` tests a fact that `observe` has not seen.
fn check(topic: &str, observe: impl Fn() -> Listing, probe: impl Fn(&str, &Listing) -> bool) {
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let file = format!("{topic}.txt");
    let mut observed = observe();
    if let Some(name) = env::var_os("RECORD_RELEASE") {
        // What differs between runs is no promise.
        for again in (0..4).map(|_| observe()) {
            observed.retain(|line| again.contains(line));
        }
        let lines: String = observed.iter().map(|line| format!("{line}\n")).collect();
        fs::create_dir_all(releases.join(&name)).unwrap();
        return fs::write(releases.join(name).join(file), lines).unwrap();
    }
    let paths = fs::read_dir(releases).unwrap().map(|it| it.unwrap().path().join(&file));
    let texts = paths.filter(|path| path.exists()).map(|path| fs::read_to_string(path).unwrap());
    let released: String = texts.collect();
    assert!(!released.is_empty(), "no release has a listing {file}");
    let is_lost = |line: &&str| !observed.contains(*line) && !probe(line, &observed);
    let lost: BTreeSet<_> = released.lines().filter(is_lost).collect();
    assert!(lost.is_empty(), "the program has lost what a release had: {lost:#?}");
}
