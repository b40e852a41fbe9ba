//! Reads the records of 0.1, which list the hashes of a file's parts one by one.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rs2p_kad::Key;
use serde_json::{Map, Value};

use super::RecordError;

/// Whether a record has this form. The quotes of a path are escaped, so no path can match.
#[cfg(feature = "net")]
pub(crate) fn is_listed(record: &str) -> bool {
    record.contains("\"parts\":[")
}

/// Replaces the list `parts`, if there is one, by `part_hashes`.
pub(super) fn convert(members: &mut Map<String, Value>) -> Result<(), RecordError> {
    let Some(Value::Array(parts)) = members.remove("parts") else { return Ok(()) };
    let mut hashes = Vec::new();
    for part in parts {
        let key: Option<Key> = part.as_str().and_then(|text| text.parse().ok());
        hashes.extend(key.ok_or(RecordError::Member { member: "parts" })?.as_bytes());
    }
    members.insert("part_hashes".into(), BASE64_STANDARD.encode(hashes).into());
    Ok(())
}
