//! Values: put, get and what is known of them.

use std::io::Read as _;

use std::path::Path;

use bytes::Bytes;
use rs2p_bytestag::{Copies, Key, MAX_VALUE, PutError, ValueId};
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::output::{Answer, Output, Style};
use rs2p_control::replies::Published;
use rs2p_control::replies::data::WithValue;
use rs2p_control::replies::kad::{FoundValue, FoundValues, StoredValues, ValueSize};
use rs2p_fs::Secret;

use super::KadNode;
use super::copies::lasting;
use super::nodes::{explained, nodes};
use super::render::of_value;
use crate::classify::classify;
use crate::node::render::bytes;

impl KadNode {
    pub(super) async fn put(&self, word: &str) -> Answer {
        let value = value_of(word).await?;
        if value.len() > MAX_VALUE {
            let length = value.len();
            let text = format!(
                "a value of {length} bytes, where {MAX_VALUE} are the most: `share` it as a file"
            );
            return Err(Error::new(ErrorKind::TooLarge, text));
        }
        refuse_secret(&value)?;
        let id = ValueId::of(&value);
        let copies = match self.node.put(value).await {
            Ok((_, copies)) => copies,
            Err(error) => match error.downcast_ref() {
                // It is kept and tried again: nothing is lost, and nothing is to be done.
                Some(&PutError::Nowhere { refused, silent }) => {
                    Copies { refused, silent, ..Copies::default() }
                }
                _ => return Err(classify(error)),
            },
        };
        let count = copies.stored + copies.had;
        let reason = self.node.why_unpublished(id).map_err(classify)?.filter(|_| count == 0);
        let availability = self.node.availability(Some(&[id])).map_err(classify)?;
        let output = Output::reply("put").with(Published {
            key: id.key.to_string(),
            index: id.index.to_string(),
            stored: copies.stored,
            had: copies.had,
            reason: reason.as_ref().map(ToString::to_string),
        });
        let key = (Style::Bold, id.key.to_string());
        if let Some(text) = lasting(availability) {
            return Ok(output.line([key, (Style::Plain, format!("  is at {text}"))]));
        }
        let why = reason.map_or_else(String::new, |reason| format!(": {reason}"));
        let text = format!("the value is kept here, and published as soon as a node takes it{why}");
        Ok(output.line([key]).line([(Style::Faint, text)]))
    }

    pub(super) async fn get(&self, key: Key, index: Option<Key>) -> Answer {
        let got = self.node.get(key, index).await.map_err(explained)?;
        let output = Output::reply("get")
            .with(of_value(&got.id))
            .with(ValueSize { size: got.value.len() as u64 })
            .with(WithValue(&got.value[..].into()));
        Ok(shown(output, &got.value))
    }

    pub(super) async fn values(&self, key: Option<Key>) -> Answer {
        let Some(key) = key else { return self.values_here() };
        let found = self.node.find_value(key, None).await.map_err(explained)?;
        let values = found.values.iter().map(|(entry, count)| FoundValue {
            index: entry.id.index.to_string(),
            size: entry.size,
            nodes: *count,
        });
        let output = Output::reply("values")
            .with(FoundValues { key: key.to_string(), values: values.collect() });
        if found.values.is_empty() {
            let text = format!("none: {} were asked", nodes(found.asked));
            return Ok(output.line([(Style::Faint, text)]));
        }
        Ok(found.values.iter().fold(output, |output, (entry, count)| {
            let size = entry.size.and_then(|size| u64::try_from(size).ok());
            let size = size.map_or("of unknown size".to_owned(), bytes);
            let text = format!("  {size}, at {}", nodes(*count));
            output.line([(Style::Bold, entry.id.index.to_string()), (Style::Plain, text)])
        }))
    }

    fn values_here(&self) -> Answer {
        let here = |dht: &mut rs2p_bytestag::Dht, _| {
            let mut all = dht.values();
            let some: Vec<_> = all.by_ref().take(LISTED).collect();
            (some, all.count())
        };
        let (values, more) = self.node.machine().call(here).map_err(classify)?;
        let mut output = Output::reply("values")
            .with(StoredValues { values: values.iter().map(of_value).collect(), more });
        for id in &values {
            let index = if id.key == id.index { String::new() } else { format!("  {}", id.index) };
            output = output.line([(Style::Bold, id.key.to_string()), (Style::Plain, index)]);
        }
        Ok(match (values.is_empty(), more) {
            (true, _) => output.line([(Style::Faint, "there are none here".to_owned())]),
            (false, 0) => output,
            (false, more) => output.incomplete(&format!("{more} more values are not listed")),
        })
    }

    pub(super) fn withdraw(&self, key: Key, index: Option<Key>) -> Answer {
        let id = ValueId { key, index: index.unwrap_or(key) };
        if !self.node.withdraw(id).map_err(classify)? {
            let text = format!("no value of {key} with the index {} is here", id.index);
            return Err(Error::new(ErrorKind::NotFound, text));
        }
        let text = "kept here no longer; other nodes keep it until it expires, a day at the most";
        Ok(Output::reply("withdraw").with(of_value(&id)).line([(Style::Faint, text.to_owned())]))
    }

    /// Keys of values that are here, to be completed to.
    pub(super) fn known_keys(&self, begun: &str) -> Vec<String> {
        let begun = begun.to_owned();
        let keys = move |dht: &mut rs2p_bytestag::Dht, _| {
            let keys = dht.values().map(|id| id.key.to_string());
            keys.filter(|key| key.starts_with(&begun)).take(256).collect()
        };
        self.node.machine().call(keys).unwrap_or_default()
    }
}

/// Everybody can read a value, and nobody can take it back.
pub(super) fn refuse_secret(value: &[u8]) -> Result<(), Error> {
    match Secret::of(Path::new(""), value) {
        None | Some(Secret::Digits) => Ok(()),
        Some(secret) => Err(Error::usage(format!(
            "nothing was published, because the value contains {}: to send it, use `rs2p share --temporary`",
            secret.description()
        ))),
    }
}

/// What `put` is to store: text, the contents of `@FILE`, or with `@@` text that begins with an `@`.
async fn value_of(word: &str) -> Result<Bytes, Error> {
    let Some(path) = word.strip_prefix('@') else { return Ok(word.to_owned().into()) };
    if path.starts_with('@') {
        return Ok(path.to_owned().into());
    }
    let path = path.to_owned();
    let read = tokio::task::spawn_blocking(move || {
        let failed = |reason: String| Error::failed(format!("{path}: {reason}"));
        let metadata = std::fs::metadata(&path).map_err(|error| failed(error.to_string()))?;
        if !metadata.is_file() {
            return Err(failed("is no file; `share` takes directories".to_owned()));
        }
        if metadata.len() > MAX_VALUE as u64 {
            let length = metadata.len();
            return Err(Error::new(
                ErrorKind::TooLarge,
                format!(
                    "{path}: has {length} bytes, where {MAX_VALUE} are the most of a value: `share {path}` \
                 shares it as a file"
                ),
            ));
        }
        let mut value = Vec::new();
        let file = std::fs::File::open(&path).map_err(|error| failed(error.to_string()))?;
        // It may have grown meanwhile.
        let mut file = file.take(MAX_VALUE as u64 + 1);
        file.read_to_end(&mut value).map_err(|error| failed(error.to_string()))?;
        Ok(Bytes::from(value))
    });
    read.await.map_err(Error::failed)?
}

/// A value for people: text as such, the beginning of anything else.
fn shown(output: Output, value: &[u8]) -> Output {
    match str::from_utf8(value) {
        Ok(text) if text.len() <= TEXT => {
            text.lines().fold(output, |output, line| output.line([(Style::Plain, line.to_owned())]))
        }
        _ => {
            let start = &value[..value.len().min(BEGINNING)];
            let dots = if start.len() < value.len() { "…" } else { "" };
            output
                .line([
                    (Style::Plain, format!("{}{dots}", hex::encode(start))),
                    (Style::Faint, format!("  ({})", bytes(value.len() as u64))),
                ])
                .line([(Style::Faint, "`fetch KEY FILE` writes it to a file".to_owned())])
        }
    }
}

/// Values that are listed, at most.
const LISTED: usize = 1_000;

/// Bytes of a text that is shown as such.
const TEXT: usize = 16 << 10;

/// Bytes that are shown of what is no text.
const BEGINNING: usize = 64;
