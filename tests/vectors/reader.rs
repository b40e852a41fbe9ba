//! Reads the files of this folder. The tests of `wire` and `base` include this module.

use serde_json::Value as Json;

/// The vector file `name` of the workspace.
pub(crate) fn load(name: &str) -> Json {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/vectors/");
    let text = std::fs::read_to_string(format!("{directory}{name}.json")).unwrap();
    serde_json::from_str(&text).unwrap()
}

/// The list under `key`, which must hold `count` cases.
pub(crate) fn cases<'a>(file: &'a Json, key: &str, count: usize) -> &'a [Json] {
    let cases = file[key].as_array().unwrap();
    assert_eq!(cases.len(), count, "cases under {key}");
    cases
}

pub(crate) fn text<'a>(case: &'a Json, key: &str) -> &'a str {
    case[key].as_str().unwrap_or_else(|| panic!("{key} is no text in {case}"))
}
