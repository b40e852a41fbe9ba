//! Records as bytes, in the store. Messages carry an overlay in the same form.

mod histories;

use std::sync::Arc;

use bytes::Bytes;
use rs2p_wire::{
    Element, Elements, IdEncoding, Limits, MessageError, RawValue, Value, write_values,
};
use thiserror::Error;

use self::histories::{LOG, MAP, NO_ROW, PATCH};
use crate::fit;
use crate::key::to_bytes;
use crate::owner::{Owner, Owners};
use crate::record::entry::Changes;
use crate::record::{Base, Expired, Overlay, Proof, Record, Touch};
use crate::source::Source;
use crate::stamp::{PER_SECOND, Stamp, first_term, period};

/// What is wrong with a record.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RecordError {
    /// It cannot be read.
    #[error(transparent)]
    Encoding(#[from] MessageError),
    /// It is of a later version, or none at all.
    #[error("it is not of a form that this version knows")]
    Unknown,
}

/// A node reads back whatever it has written.
pub(crate) const OWN_FILE: Limits =
    Limits { frame: u32::MAX, decompressed: u32::MAX, depth: Limits::MAX_DEPTH, items: u32::MAX };

/// The format of records.
pub(crate) const FORMAT: u64 = 2;
/// [`FORMAT`] for a whole map that an older release has merged, and that has no signature yet.
const MERGED: u64 = 3;
/// [`FORMAT`] with a twelfth field, which only older releases use.
const CHOSEN: u64 = 4;
/// The format of an expired record: as [`CHOSEN`], with its digest in place of the value, and
/// [`Expired::is_signed`] as the eleventh field.
const EXPIRED: u64 = 5;
/// The format of an [overlay](write_overlay).
const OVERLAY: u64 = 8;
/// The format of a [summary](write_summary), which no store has.
const SUMMARY: u64 = 9;
/// [`FORMAT`] with a signature that the record shares with others.
const SHARED: u64 = 10;

/// What a row of the store holds.
#[derive(Debug)]
pub(crate) enum Row {
    /// A `set`, a deletion or an entry. `has_expired`: it still has a value that has expired.
    Record { record: Record, has_expired: bool },
    /// An overlay without its base, and [`Base::original`].
    Overlay { overlay: Overlay, original: Option<u64> },
    /// A map of rs2p 0.1.3, or some of its deltas.
    History { base: Option<Record>, deltas: Vec<(Touch, Changes)> },
}

/// The name of the row of a key.
pub(crate) fn name_of(key: &[u8]) -> Bytes {
    if key.starts_with(LOG) { [LOG, key, &NO_ROW].concat().into() } else { to_bytes(key) }
}

/// The key to which a row belongs. For a row that only rs2p 0.1.3 needs, [`name_of`] that key is another name.
pub(crate) fn key_of(name: &[u8]) -> &[u8] {
    name.strip_prefix(LOG).and_then(<[u8]>::split_last_chunk::<4>).map_or(name, |(key, _)| key)
}

/// A record without an overlay, as an array of eleven or twelve values.
pub(crate) fn write_record(record: &Record) -> Vec<u8> {
    let (stamp, signature) = (&record.stamp, record.signature.as_deref());
    let binary = |bytes: Vec<u8>| write_values(&[Value::Binary(bytes)]);
    if let Some(Expired { digest, is_signed }) = record.expired {
        return write(
            EXPIRED,
            &binary(digest.into()),
            stamp,
            signature,
            &[is_signed.into(), 0.into()],
        );
    }
    debug_assert!(record.overlay.is_none(), "an overlay has a row of its own");
    let format = if record.shares_signature() { SHARED } else { FORMAT };
    write(format, record.live().map_or(NIL, RawValue::as_bytes), stamp, signature, &[false.into()])
}

/// Where an overlay is written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// With its base.
    Message,
    /// With [`Overlay::ended`].
    Store,
}

/// An array: the format, the base, its original content, the last write, that of the expiry (`true`: the same), and a second.
pub(crate) fn write_overlay(overlay: &Overlay, target: Target) -> Vec<u8> {
    let record = |record: &Record| Value::Binary(write_record(record));
    let expiry = match &overlay.expiry {
        Some(expiry) if expiry.cmp_as_last(&overlay.last).is_eq() => true.into(),
        Some(expiry) => record(&expiry.to_record()),
        None => Value::Nil,
    };
    write_values(&[Value::Array(vec![
        OVERLAY.into(),
        match overlay.base() {
            Some(base) if target == Target::Message => record(base),
            _ => Value::Nil,
        },
        overlay.base.as_ref().and_then(|base| base.original).map_or(Value::Nil, Value::from),
        record(&overlay.last.to_record()),
        expiry,
        if target == Target::Store { overlay.ended } else { 0 }.into(),
    ])])
}

/// A record with an overlay in the shape of the others: its whole value, the stamp of its last write with the time until
/// its deadline, and then the overlay and the entries.
pub(crate) fn write_summary(record: &Record, entries: impl Iterator<Item = Record>) -> Vec<u8> {
    let overlay = record.overlay.iter().map(|overlay| write_overlay(overlay, Target::Message));
    let parts = overlay.chain(entries.map(|entry| write_record(&entry))).map(Value::Binary);
    let ttl = record.expiry().map_or(0, |end| end.saturating_sub(record.stamp.time).max(1));
    let stamp = Stamp { ttl: u32::try_from(ttl).unwrap_or(u32::MAX), ..record.stamp.clone() };
    let value = record.live().map_or(NIL, RawValue::as_bytes);
    write(SUMMARY, value, &stamp, None, &[Value::Array(parts.collect())])
}

const NIL: &[u8] = &[0xc0];

fn write(
    format: u64,
    value: &[u8],
    stamp: &Stamp,
    signature: Option<&Proof>,
    rest: &[Value],
) -> Vec<u8> {
    let Stamp { term, start, ref owner, time, seq, lease, ttl } = *stamp;
    let owner = match (owner.encoding(), std::str::from_utf8(owner.text())) {
        (IdEncoding::Str, Ok(text)) => Value::from(text),
        _ => Value::from(owner.text()),
    };
    let signature = signature.map_or(Value::Nil, |proof| Value::Binary(proof.to_bytes()));
    let [term, start, time] = [term, start, time].map(Value::from);
    let stamp = [owner, term, start, time, seq.into(), lease.into(), ttl.into(), signature];
    let head = [0x9a + rest.len() as u8, format as u8];
    [&head, value, &write_values(&stamp), &write_values(rest)].concat()
}

pub(crate) fn read_row(
    key: &[u8],
    bytes: &[u8],
    owners: &mut Owners,
    leasing: bool,
) -> Result<Row, RecordError> {
    // Its fields are no array, and the first one is the format.
    if bytes.first() == Some(&1) {
        let fields = RawValue::from_bytes(&[&[0x98], bytes].concat(), &OWN_FILE)?;
        let record = parse_format_1(owners, &fields, leasing).ok_or(RecordError::Unknown)?;
        return Ok(Row::Record { record, has_expired: false });
    }
    let bytes = RawValue::from_bytes(bytes, &OWN_FILE)?;
    let format = bytes.element().as_array().and_then(|mut fields| fields.next()?.as_u64());
    let row = match format {
        Some(OVERLAY) => parse_overlay(key, &bytes, owners, &OWN_FILE)
            .map(|(overlay, original)| Row::Overlay { overlay, original }),
        Some(MAP | PATCH) => {
            parse(owners, &bytes).and_then(|values| histories::read(owners, values))
        }
        _ => parse(owners, &bytes)
            .and_then(whole)
            .map(|(record, has_expired)| Row::Record { record, has_expired }),
    };
    row.ok_or(RecordError::Unknown)
}

/// Reads an overlay in a message. Its base has to be within the limits.
pub(crate) fn read_overlay(
    key: &[u8],
    bytes: &[u8],
    owners: &mut Owners,
    limits: &Limits,
) -> Option<Overlay> {
    let around = Limits { items: limits.items.saturating_mul(2), ..OWN_FILE };
    let (overlay, _) =
        parse_overlay(key, &RawValue::from_bytes(bytes, &around).ok()?, owners, &around)?;
    let fits =
        overlay.base().and_then(Record::live).is_none_or(|value| fit::check(value, limits).is_ok());
    fits.then_some(Overlay { ended: 0, ..overlay })
}

fn parse_overlay(
    key: &[u8],
    bytes: &RawValue,
    owners: &mut Owners,
    limits: &Limits,
) -> Option<(Overlay, Option<u64>)> {
    let [_, base, original, last, expiry, ended] = bytes.element().as_array_of()?;
    let mut record = |field: &Element<'_>| {
        Some(whole(parse(owners, &RawValue::from_bytes(field.text_bytes()?, limits).ok()?)?)?.0)
    };
    let (original, last) = (original.as_u64(), Arc::new(Touch::from_record(record(&last)?)?));
    let base = match base {
        Element::Nil => None,
        base => Some(Base { original, ..Base::new(key, record(&base)?) }),
    };
    let expiry = match expiry {
        Element::Nil => None,
        Element::Bool(true) => Some(last.clone()),
        expiry => Some(Arc::new(Touch::from_record(record(&expiry)?)?)),
    };
    Some((Overlay { base, last, expiry, ended: ended.as_u64()? }, original))
}

/// The format, the fields that all formats have, and the others.
type Parsed<'a> = (u64, Record, Elements<'a>);

fn parse<'a>(owners: &mut Owners, record: &'a RawValue) -> Option<Parsed<'a>> {
    let mut fields = record.element().as_array()?;
    let format = fields.next()?.as_u64()?;
    let (value, owner) = parse_write(owners, &fields.next()?, &fields.next()?)?;
    let mut number = || fields.next()?.as_u64();
    let (term, start, time) = (number()?, number()?, number()?);
    let mut short = || u32::try_from(number()?).ok();
    let stamp = Stamp { term, start, owner, time, seq: short()?, lease: short()?, ttl: short()? };
    let signature = match fields.next()? {
        Element::Bin(bytes) => Some(Proof::from_bytes(bytes)?),
        _ => None,
    };
    Some((format, Record { signature, ..Record::new(value, stamp, Source::OWN) }, fields))
}

/// A `set` or a deletion, and whether it still has a value that has expired. `None`: it is of another format.
fn whole((format, mut record, mut rest): Parsed<'_>) -> Option<(Record, bool)> {
    if !matches!((format, rest.len()), (FORMAT | MERGED | SHARED, 1) | (CHOSEN | EXPIRED, 2)) {
        return None;
    }
    let Element::Bool(flag) = rest.next()? else { return None };
    if format != EXPIRED {
        return Some((record, flag));
    }
    let digest = record.value.take()?;
    let Element::Bin(digest) = digest.element() else { return None };
    record.expired = Some(Expired { digest: *digest.as_array()?, is_signed: flag });
    Some((record, false))
}

fn parse_format_1(owners: &mut Owners, record: &RawValue, leasing: bool) -> Option<Record> {
    let mut fields = record.element().as_array()?.skip(1);
    let (value, owner) = parse_write(owners, &fields.next()?, &fields.next()?)?;
    let mut number = || fields.next()?.as_u64();
    let (after, start, time) = (number()?, number()?, number()?);
    let mut short = || u32::try_from(number()?).ok();
    let (seq, lease) = (short()?, short()?);
    let term = term_of_format_1(after, time, leasing);
    let stamp = Stamp { term, start: start.min(time), owner, time, seq, lease, ttl: 0 };
    Some(Record::new(value, stamp, Source::OWN))
}

fn parse_write(
    owners: &mut Owners,
    value: &Element<'_>,
    owner: &Element<'_>,
) -> Option<(Option<RawValue>, Owner)> {
    let value = (!matches!(value, Element::Nil)).then(|| RawValue::canonical(value));
    Some((value, owners.intern(owner.text_bytes()?, owner.encoding()?)?))
}

/// The term of a record of format 1. That format ranks a write by `after`: when the previous owner's lease ended,
/// in milliseconds. Its last digits count the takeovers within a second. `time` is in seconds.
pub(crate) fn term_of_format_1(after: u64, time: u64, leasing: bool) -> u64 {
    let period = period(leasing);
    let millis = after.saturating_sub((time - time % period).saturating_mul(1_000));
    let takeovers =
        (millis / 1_000).min(period - 1) * PER_SECOND + (millis % 1_000).min(PER_SECOND - 1);
    first_term(time - time % period, leasing).saturating_add(takeovers)
}
