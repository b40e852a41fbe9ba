//! The lines of an export file, in which every MessagePack value keeps its type and its bits.
//! `docs/operations/json.md` specifies them.

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_wire::Value;
use serde_json::{Map, Value as Json, json};

use crate::{json, key};

/// A key with its value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Record {
    pub(crate) key: Bytes,
    pub(crate) value: Value,
    pub(crate) expiry: Option<Time>,
}

/// A line of a file.
#[derive(Debug, PartialEq)]
pub(crate) enum Line {
    /// An export begins. A file without this line needs no end.
    Begin,
    Record(Record),
    /// The export is complete, with so many records.
    End(u64),
}

impl Line {
    /// The line without its ending.
    pub(crate) fn to_text(&self) -> String {
        let object = match self {
            Self::Begin => json!({ "export": "begin", "format": FORMAT }),
            Self::End(records) => json!({ "export": "end", "records": records }),
            Self::Record(Record { key, value, expiry }) => {
                let fields = [("key", key::to_json(key)), ("value", encode(value))];
                let expiry = expiry.map(|time| ("expires", time.as_secs().into()));
                fields.into_iter().chain(expiry).collect()
            }
        };
        object.to_string()
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let Json::Object(fields) = json::parse(text).map_err(|error| unreadable(&error))? else {
            return Err(format!("this is not a JSON object: {EXPECTED}"));
        };
        if fields.contains_key("key") {
            return record(&fields).map(Self::Record);
        }
        let number = |name| fields.get(name).and_then(Json::as_u64);
        match (fields.get("export").and_then(Json::as_str), number("format"), number("records")) {
            (Some("begin"), Some(FORMAT), _) => Ok(Self::Begin),
            (Some("begin"), Some(format), _) => Err(format!(
                "the export has format {format}, and this program reads format {FORMAT}: upgrade rs2p"
            )),
            (Some("end"), _, Some(records)) => Ok(Self::End(records)),
            _ => Err(format!(
                "the field \"key\" is missing: {EXPECTED} (jq -c 'to_entries[]' converts an object)"
            )),
        }
    }
}

fn unreadable(error: &serde_json::Error) -> String {
    if error.is_data() {
        return error.to_string();
    }
    let reason = error.to_string().replace(" at line 1 column ", " in column ");
    let hint = if error.is_eof() {
        "the file is cut off, or a record has several lines (jq needs -c)"
    } else {
        EXPECTED
    };
    format!("invalid JSON ({reason}): {hint}")
}

fn record(fields: &Map<String, Json>) -> Result<Record, String> {
    // A misspelt "expires" must not make a value permanent.
    if let Some(name) = fields.keys().find(|name| !["key", "value", "expires"].contains(&&***name))
    {
        let name: String = name.chars().take(64).collect();
        return Err(format!("unknown field {name:?}: a record has key, value and expires"));
    }
    let key = fields.get("key").and_then(key::from_json);
    let key = key.ok_or(r#"the key must be a string, or {"bin":"<hex>"}"#)?;
    let value = fields.get("value").filter(|value| !value.is_null());
    let value = value.ok_or("the value is missing or null: remove the line, or give it a value")?;
    let expiry = fields.get("expires").filter(|time| !time.is_null()).map(expiry).transpose()?;
    Ok(Record { key: key.into(), value: decode(value)?, expiry })
}

fn expiry(time: &Json) -> Result<Time, &'static str> {
    // Fractions come from jq's `now`. A larger number is probably in milliseconds.
    let seconds = time.as_f64().filter(|seconds| (0.0..1e11).contains(seconds));
    let seconds = seconds.ok_or("\"expires\" must be a number of seconds since 1970")?;
    Ok(Time::from_secs(seconds as u64))
}

fn encode(value: &Value) -> Json {
    match value {
        Value::F32(number) if number.is_finite() => json!({ F32: f64::from(*number) }),
        Value::F32(number) => json!({ F32: hex::encode(number.to_be_bytes()) }),
        Value::F64(number) if !number.is_finite() => {
            json!({ F64: hex::encode(number.to_be_bytes()) })
        }
        Value::Array(values) => values.iter().map(encode).collect(),
        Value::Map(pairs) => match names(pairs) {
            Some(names) => names.into_iter().zip(pairs.iter().map(|it| encode(&it.1))).collect(),
            None => {
                let pair = |(key, value): &(Value, Value)| Json::from([encode(key), encode(value)]);
                Json::from_iter([(MAP, pairs.iter().map(pair).collect::<Json>())])
            }
        },
        _ => json::from_value(value),
    }
}

/// The keys of a map, if a JSON object with these names would be read as the same map.
fn names(pairs: &[(Value, Value)]) -> Option<Vec<&str>> {
    let names: Vec<_> = pairs.iter().map(|(key, _)| key.as_str()).collect::<Option<_>>()?;
    let is_tag = matches!(names[..], ["bin" | "ext" | F32 | F64 | MAP]);
    let distinct: std::collections::BTreeSet<_> = names.iter().collect();
    (!is_tag && distinct.len() == names.len()).then_some(names)
}

fn decode(json: &Json) -> Result<Value, String> {
    let fields = match json {
        Json::Array(values) => return values.iter().map(decode).collect(),
        Json::Object(fields) => fields,
        _ => return json::to_value(json),
    };
    if let Some(value) = json::tagged(fields) {
        return value;
    }
    let only = fields.iter().next().filter(|_| fields.len() == 1);
    match only.map(|(name, inner)| (name.as_str(), inner)) {
        Some((F32, Json::String(digits))) => Ok(f32::from_be_bytes(bits(digits)?).into()),
        Some((F64, Json::String(digits))) => Ok(f64::from_be_bytes(bits(digits)?).into()),
        Some((F32, number)) => {
            let number = number.as_f64().map(|it| it as f32).filter(|it| it.is_finite());
            Ok(number.ok_or("$f32 needs a number in the range of 32-bit floats")?.into())
        }
        Some((F64, number)) => Ok(number.as_f64().ok_or("$f64 needs a number")?.into()),
        Some((MAP, pairs)) => {
            const PAIRS: &str = "$map needs a list of pairs: [[KEY,VALUE],..]";
            let pair = |pair: &Json| match pair.as_array().map(Vec::as_slice) {
                Some([key, value]) => Ok((decode(key)?, decode(value)?)),
                _ => Err(PAIRS.to_owned()),
            };
            pairs
                .as_array()
                .ok_or(PAIRS)?
                .iter()
                .map(pair)
                .collect::<Result<_, _>>()
                .map(Value::Map)
        }
        _ => {
            let pairs =
                fields.iter().map(|(name, value)| Ok((name.as_str().into(), decode(value)?)));
            pairs.collect::<Result<_, String>>().map(Value::Map)
        }
    }
}

fn bits<const N: usize>(digits: &str) -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    hex::decode_to_slice(digits, &mut bytes)
        .map_err(|_| format!("the bits of this float are {} hexadecimal digits", 2 * N))?;
    Ok(bytes)
}

const FORMAT: u64 = 1;
const F32: &str = "$f32";
const F64: &str = "$f64";
const MAP: &str = "$map";
const EXPECTED: &str = r#"each line is one record, such as {"key":"colour","value":"green"}"#;
