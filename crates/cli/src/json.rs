//! MessagePack values as JSON, and back.
//!
//! `str` is a string and `bin` is `{"bin":"<hex>"}`. Keys of maps have to be strings in JSON: text
//! and UTF-8 `bin` stand as they are, any other key as its JSON text. What MessagePack has and JSON
//! lacks: extensions are `{"ext":{"type":N,"data":"<hex>"}}`, and a float that is not a
//! finite number is `null`.

use rs2p_wire::{Limits, Value};
use serde::Deserialize as _;
use serde::de::Error as _;
use serde_json::{Map, Value as Json, json};

/// The only key of an object that stands for binary.
const BIN: &str = "bin";

/// A value as a script wants it: text without quotes, binary as it is, all else as JSON. Text ends
/// with the end of a line.
pub(crate) fn to_bytes(json: &Json) -> Vec<u8> {
    let binary = json.as_object().filter(|it| it.len() == 1).and_then(|it| it.get(BIN)?.as_str());
    if let Some(bytes) = binary.and_then(|digits| hex::decode(digits).ok()) {
        return bytes;
    }
    let mut text = json.as_str().map_or_else(|| json.to_string(), ToOwned::to_owned);
    if !text.ends_with('\n') {
        text.push('\n');
    }
    text.into_bytes()
}

/// A value in a line among others: text as it is, unless it would break the line.
pub(crate) fn to_line(json: &Json) -> String {
    match json.as_str() {
        Some(text) if !text.chars().any(char::is_control) => text.to_owned(),
        _ => json.to_string(),
    }
}

pub(crate) fn from_value(value: &Value) -> Json {
    match value {
        Value::Nil => Json::Null,
        Value::Boolean(boolean) => Json::Bool(*boolean),
        Value::Integer(number) => match (number.as_u64(), number.as_i64()) {
            (Some(number), _) => number.into(),
            (None, number) => number.into(),
        },
        Value::F32(number) => f64::from(*number).into(),
        Value::F64(number) => (*number).into(),
        Value::String(text) => String::from_utf8_lossy(text.as_bytes()).into(),
        Value::Binary(bytes) => json!({ BIN: hex::encode(bytes) }),
        Value::Array(values) => from_values(values),
        Value::Map(pairs) => {
            pairs.iter().map(|(key, value)| (key_text(key), from_value(value))).collect()
        }
        Value::Ext(kind, data) => json!({ "ext": { "type": kind, "data": hex::encode(data) } }),
    }
}

pub(crate) fn from_values(values: &[Value]) -> Json {
    values.iter().map(from_value).collect()
}

fn key_text(key: &Value) -> String {
    if let Some(Ok(text)) = rs2p_wire::text_bytes(key).map(std::str::from_utf8) {
        return text.to_owned();
    }
    from_value(key).to_string()
}

/// Parses what a user wrote. Refuses what a value cannot hold before it takes memory.
pub(crate) fn parse(text: &str) -> Result<Json, serde_json::Error> {
    check_size(text).map_err(serde_json::Error::custom)?;
    let mut parser = serde_json::Deserializer::from_str(text);
    parser.disable_recursion_limit();
    let json = Json::deserialize(&mut parser)?;
    parser.end().map(|()| json)
}

/// Checks depth, number of items and integers. serde_json would turn a large integer into a float.
fn check_size(text: &str) -> Result<(), String> {
    let Limits { depth: max_depth, items: max_items, .. } = Limits::default();
    let (bytes, mut at, mut depth, mut items) = (text.as_bytes(), 0, 0_u16, 0);
    while let Some(byte) = bytes.get(at) {
        let start = at;
        at += 1;
        match byte {
            b'"' => {
                while let Some(byte) = bytes.get(at).filter(|byte| **byte != b'"') {
                    at += 1 + usize::from(*byte == b'\\');
                }
                at += 1;
            }
            b'-' | b'0'..=b'9' => {
                let is_part = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
                at += bytes[at..].iter().take_while(|byte| is_part(byte)).count();
                let number = &text[start..at];
                let is_integer =
                    number.len() > 1 && number.bytes().skip(1).all(|it| it.is_ascii_digit());
                if is_integer && number.parse::<u64>().is_err() && number.parse::<i64>().is_err() {
                    return Err(format!(
                        "the integer {number:.40} does not fit into 64 bits: write it as a string, \
                         or add .0 for a float"
                    ));
                }
            }
            b'[' | b'{' => (depth, items) = (depth + 1, items + 1),
            b']' | b'}' => depth = depth.saturating_sub(1),
            b',' => items += 1,
            _ => {}
        }
        // In an export, one map can take three levels, and one value up to three items.
        if depth > 3 * (max_depth + 1) {
            return Err(format!("the value is nested deeper than {max_depth} levels"));
        }
        if items > 3 * max_items {
            return Err(format!("the value has more than {max_items} items"));
        }
    }
    Ok(())
}

/// The other way: binary and extensions have the forms above, everything else is as it looks.
pub(crate) fn to_value(json: &Json) -> Result<Value, String> {
    Ok(match json {
        Json::Null => Value::Nil,
        Json::Bool(boolean) => (*boolean).into(),
        Json::Number(number) => match (number.as_u64(), number.as_i64()) {
            (Some(number), _) => number.into(),
            (None, Some(number)) => number.into(),
            _ => number.as_f64().map_or(Value::Nil, Value::from),
        },
        Json::String(text) => text.as_str().into(),
        Json::Array(values) => Value::Array(values.iter().map(to_value).collect::<Result<_, _>>()?),
        Json::Object(map) => match tagged(map) {
            Some(value) => value?,
            None => Value::Map(
                map.iter()
                    .map(|(key, value)| Ok((key.as_str().into(), to_value(value)?)))
                    .collect::<Result<_, String>>()?,
            ),
        },
    })
}

/// The binary or the extension that an object stands for; `None` if it is an ordinary map.
pub(crate) fn tagged(map: &Map<String, Json>) -> Option<Result<Value, String>> {
    match map.iter().next().filter(|_| map.len() == 1)? {
        (key, Json::String(hex)) if key == BIN => {
            Some(hex::decode(hex).map(Value::Binary).map_err(|error| {
                format!(
                    "{{\"{BIN}\":\"{hex:.64}\"}} stands for binary, but is not hexadecimal: {error}"
                )
            }))
        }
        (key, Json::Object(fields)) if key == "ext" && fields.len() == 2 => {
            let kind = fields.get("type")?.as_i64()?.try_into().ok()?;
            Some(Ok(Value::Ext(kind, hex::decode(fields.get("data")?.as_str()?).ok()?)))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn same(value: Value, text: &str) {
        assert_eq!(from_value(&value).to_string(), text);
    }

    #[test]
    fn what_json_has_goes_both_ways() {
        let text = r#"{"a":[null,true,-1,18446744073709551615,1.5,"x",{"bin":"00ff"}],"bin":{}}"#;
        let value = to_value(&serde_json::from_str(text).unwrap()).unwrap();
        assert_eq!(value["a"][6], Value::Binary(vec![0, 255]));
        same(value, text);
    }

    #[test]
    fn keys_become_strings() {
        let key = |key: Value, text: &str| same(Value::Map(vec![(key, Value::Nil)]), text);
        key("a".into(), r#"{"a":null}"#);
        key(Value::Binary(b"a".to_vec()), r#"{"a":null}"#);
        key(Value::Binary(vec![0xff]), r#"{"{\"bin\":\"ff\"}":null}"#);
        key(1.into(), r#"{"1":null}"#);
        key(Value::Nil, r#"{"null":null}"#);
    }

    #[test]
    fn what_json_lacks_has_a_form_of_its_own() {
        same(Value::Ext(-1, vec![1, 2]), r#"{"ext":{"type":-1,"data":"0102"}}"#);
        same(Value::F64(f64::NAN), "null");
        same(Value::F32(0.5), "0.5");
    }

    #[test]
    fn what_is_parsed_is_kept_exactly_or_refused() {
        let text = r#"[94.52706955539223,-9223372036854775808,1e+30,"\"18446744073709551616",{"ext":{"type":-1,"data":"01"}}]"#;
        let value = to_value(&parse(text).unwrap()).unwrap();
        assert_eq!(value[4], Value::Ext(-1, vec![1]));
        same(value, text);
        let refused = |text: &str| parse(text).unwrap_err().to_string();
        assert!(refused("[-9223372036854775809]").contains("64 bits"));
        assert!(refused(&"[".repeat(100_000)).contains("deeper"));
        assert!(refused(&format!("[{}0]", "0,".repeat(3_000_000))).contains("items"));
    }

    #[test]
    fn binary_that_is_no_hexadecimal_is_refused() {
        let error = to_value(&json!([{ "bin": "0g" }])).unwrap_err();
        assert!(error.contains("0g") && error.contains("hexadecimal"), "{error}");
    }
}
