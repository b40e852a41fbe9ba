//! Converts the output of `etcdctl get -w json` and `consul kv export` to the lines of an export.

use std::cell::Cell;
use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek as _, Write as _};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rs2p_wire::Value;
use serde::Deserialize;
use serde::de::{
    DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor,
};

use crate::model::export::{Line, Record};
use crate::model::key;
use crate::term::input::MAX_LINE;

/// Whether a file that begins so is of etcd or Consul.
pub(super) fn is_foreign(beginning: &[u8]) -> bool {
    let text: String = String::from_utf8_lossy(beginning).split_whitespace().collect();
    text == "[]"
        || text.starts_with(r#"{"header":{"#)
        || text.starts_with(r#"[{"key":"#) && text.contains(r#"","flags":"#)
}

/// Returns a file without a name that has one line for each record, and the number of Consul's flags that it lacks.
pub(super) fn convert(input: impl Read, drops_leases: bool) -> io::Result<(File, u64)> {
    let allowance = &Cell::new(MAX_LINE);
    let mut converter = Converter {
        out: BufWriter::new(tempfile::tempfile()?),
        allowance,
        drops_leases,
        is_etcd: false,
        has_values: false,
        records: 0,
        flags: 0,
    };
    let mut parser =
        serde_json::Deserializer::from_reader(BufReader::new(Limited(input, allowance)));
    (&mut converter).deserialize(&mut parser)?;
    parser.end()?;
    writeln!(converter.out, "{}", Line::End(converter.records).to_text())?;
    let mut file = converter.out.into_inner()?;
    file.rewind()?;
    Ok((file, converter.flags))
}

/// Values are in base64, and so are the keys of etcd, which omits an empty value.
#[derive(Deserialize)]
struct Pair {
    key: String,
    value: Option<String>,
    lease: Option<i64>,
    flags: Option<u64>,
}

struct Converter<'a> {
    out: BufWriter<File>,
    /// The bytes that may be read before the next record is complete.
    allowance: &'a Cell<usize>,
    drops_leases: bool,
    is_etcd: bool,
    has_values: bool,
    records: u64,
    flags: u64,
}

impl Converter<'_> {
    fn write(&mut self, Pair { key, value, lease, flags }: Pair) -> Result<(), String> {
        let decode =
            |text| BASE64_STANDARD.decode(text).map_err(|it| format!("invalid base64 ({it})"));
        let key = if self.is_etcd { decode(key)? } else { key.into_bytes() };
        if lease.is_some_and(|it| it != 0) && !self.drops_leases {
            let key = key::to_word(&key);
            return Err(format!(
                "{key:.64} ends with a lease of etcd: --drop-expiry makes it permanent"
            ));
        }
        self.has_values |= value.is_some();
        let value = String::from_utf8(decode(value.unwrap_or_default())?);
        let value = value.map_or_else(|it| Value::Binary(it.into_bytes()), Value::from);
        self.records += 1;
        self.flags += u64::from(flags > Some(0));
        self.allowance.set(MAX_LINE);
        let line = Line::Record(Record { key: key.into(), value, expiry: None }).to_text();
        writeln!(self.out, "{line}").map_err(|it| format!("cannot write a temporary file: {it}"))
    }
}

impl<'de> DeserializeSeed<'de> for &mut Converter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Converter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the records of etcd or Consul")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut pairs: A) -> Result<(), A::Error> {
        while let Some(pair) = pairs.next_element()? {
            self.write(pair).map_err(A::Error::custom)?;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        self.is_etcd = true;
        let mut count = 0;
        while let Some(name) = fields.next_key::<String>()? {
            match &*name {
                "kvs" => fields.next_value_seed(&mut *self)?,
                "count" => count = fields.next_value()?,
                "header" | "more" => _ = fields.next_value::<IgnoredAny>()?,
                _ => return Err(A::Error::custom(format!("etcd writes no field {name:.64}"))),
            }
        }
        if self.records > 1 && !self.has_values {
            // Nobody may read remarks.
            let _ = writeln!(io::stderr(), "warning: all values are empty, as after --keys-only");
        }
        if count > self.records {
            let records = self.records;
            return Err(A::Error::custom(format!(
                "these are {records} of etcd's {count} keys: export without --limit"
            )));
        }
        Ok(())
    }
}

struct Limited<'a, R>(R, &'a Cell<usize>);

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        let left = self.1.get().checked_sub(count);
        self.1.set(left.ok_or_else(|| {
            io::Error::other(format!("a record is over the limit of {MAX_LINE} bytes"))
        })?);
        Ok(count)
    }
}
