//! Forms of foreign exports, and the records or the errors that they give.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value as Json, json};

use super::*;

/// The records as `KEY=VALUE`, and how many the file announces.
fn read(mut input: impl Read, options: Options) -> Result<String, String> {
    let (format, beginning) = detect(&mut input).unwrap();
    let converted = convert(beginning.chain(input), format.unwrap(), options);
    let text = io::read_to_string(converted.map_err(|it| it.to_string())?.0).unwrap();
    let show = |line| match Line::parse(line).unwrap() {
        Line::Record(it) => format!("{}={} ", key::to_word(&it.key), it.value.as_str().unwrap()),
        other => format!("{other:?}"),
    };
    Ok(text.lines().map(show).collect())
}

fn plain(text: &str) -> Result<String, String> {
    read(text.as_bytes(), Options::default())
}

fn page(keys: &str, count: u64, more: bool) -> String {
    let pair = |key| json!({ "key": BASE64_STANDARD.encode([key]), "value": "eA==" });
    let kvs: Json = keys.bytes().map(pair).collect();
    format!("{}\n", json!({ "header": {}, "kvs": kvs, "more": more, "count": count }))
}

#[test]
fn encoding_order_of_fields_and_the_writes_of_a_pipe_change_nothing() {
    for text in [
        r#" [{"value":"eA==","flags":0,"key":"é"}]"#,
        r#"[{"LockIndex":0,"Key":"é","Flags":0,"Value":"eA=="}] []"#,
        r#"{"count":"1","kvs":[{"value":"eA==","key":"w6k="}],"header":{"revision":"2"}}"#,
    ] {
        let marked = format!("\u{feff}{text}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), marked.as_bytes(), &utf16] {
            for (first, second) in (0..24).map(|at| bytes.split_at(at)) {
                assert_eq!(read(first.chain(second), Options::default()).unwrap(), "é=x End(1)");
            }
        }
    }
    assert_eq!(detect(&br#"{"value":{"kvs":[]},"key":"header"}"#[..]).unwrap().0, None);
}

#[test]
fn a_value_is_empty_only_if_the_file_or_the_user_says_so() {
    let keys_only = r#"{"header":{},"kvs":[{"key":"YQ==","version":1}],"count":1}"#;
    let beside = |fields: &str| {
        format!(r#"{{"kvs":[{{"key":"YQ=="{fields}}},{{"key":"Yg==","value":"eA=="}}]}}"#)
    };
    for (text, cause) in [
        (keys_only, "--keys-only"),
        (&(page("b", 1, false) + keys_only), "--keys-only"),
        (&beside(r#","value":null"#), "key a: the value is missing"),
        (&beside(r#","val":"eA==""#), "key a: the value is missing"),
        (r#"[{"key":"a","flags":0}]"#, "key a: the value is missing"),
        (r#"[{"key":"a","flags":0,"value":null}]"#, "key a: the value is missing"),
        (r#"[{"key":"a","value":"ZGIx"}]"#, "If the values are base64"),
        (r#"{"count":0}"#, "to_entries"),
    ] {
        let error = plain(text).unwrap_err();
        assert!(error.contains(cause), "{text}: {error}");
    }
    assert_eq!(plain(&beside("")).unwrap(), "a= b=x End(2)");
    let options = Options { has_empty_values: true, ..Options::default() };
    assert_eq!(read(keys_only.as_bytes(), options).unwrap(), "a= End(1)");
}

#[test]
fn pages_are_accepted_if_none_is_missing() {
    for [one, two, three] in [
        [page("ab", 5, true), page("cd", 3, true), page("e", 1, false)],
        [page("abc", 5, true), page("cd", 3, true), page("de", 2, false)],
    ] {
        assert_eq!(plain(&format!("{one}{two}{three}")).unwrap(), "a=x b=x c=x d=x e=x End(5)");
        assert!(plain(&format!("{one}{two}")).unwrap_err().contains("more keys"));
    }
    let (first, last) = (page("ab", 5, true), page("e", 1, false));
    for text in [format!("{first}{last}"), format!("{first}{first}{last}")] {
        assert!(plain(&text).unwrap_err().contains("missing between"));
    }
    assert_eq!(plain(&page("a", 2, false)).unwrap(), "a=x End(2)");
    assert!(plain(r#"{"header":{},"count":2}"#).unwrap_err().contains("--count-only"));
}

#[test]
fn a_key_in_two_scopes_of_consul_and_a_truncated_file_are_refused() {
    let beside = |fields: &str| {
        plain(&format!(r#"[{{"key":"a","flags":0,"value":""}},{{"value":"",{fields}}}]"#))
    };
    for fields in [r#""key":"a","namespace":"x""#, r#""key":"a","Partition":"x""#] {
        assert!(beside(fields).unwrap_err().contains("key a: it is in several"));
    }
    assert_eq!(beside(r#""key":"a","namespace":"default""#).unwrap(), "a= a= End(2)");
    assert_eq!(beside(r#""key":"b","namespace":"x""#).unwrap(), "a= b= End(2)");
    assert!(plain(&page("ab", 2, false)[..40]).unwrap_err().contains("truncated"));
}
