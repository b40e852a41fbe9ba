//! Records as bytes, in the store. Messages carry the history of a map in the same form.

use std::sync::Arc;

use rs2p_base::Signature;
use rs2p_wire::{
    Element, Elements, IdEncoding, Limits, MessageError, RawValue, Value, write_values,
};
use thiserror::Error;

use crate::fit;
use crate::owner::{Owner, Owners};
use crate::record::{Expired, History, Patch, Record};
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
/// The format of a record that [waits for a signature](Record::is_merged). Its fields are the same.
const MERGED: u64 = 3;
/// [`FORMAT`] with a twelfth field, which only older releases use.
const CHOSEN: u64 = 4;
/// The format of an expired record: as [`CHOSEN`], with its digest in place of the value, and
/// [`Expired::is_signed`] as the eleventh field.
const EXPIRED: u64 = 5;
/// [`FORMAT`] with the [history](write_history) of a map in place of the value.
const MAP: u64 = 6;
/// The format of a patch: its entries are the value, and the last two of twelve fields are `follows` and `removed`.
const PATCH: u64 = 7;

/// An array of eleven or twelve values.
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
    if let Some(history) = &record.history {
        return write(MAP, &binary(write_history(history)), stamp, None, &[false.into()]);
    }
    let value = record.live().map_or(&[0xc0][..], RawValue::as_bytes);
    write(if record.is_merged { MERGED } else { FORMAT }, value, stamp, signature, &[false.into()])
}

pub(crate) fn write_patch(patch: &Patch) -> Vec<u8> {
    let rest = [patch.follows.map_or(Value::Nil, Value::from), patch.removed.to_value()];
    write(PATCH, patch.entries.as_bytes(), &patch.stamp, patch.signature.as_deref(), &rest)
}

/// An array of binaries: the record of the base or `nil`, and the patches in their order.
pub(crate) fn write_history(history: &History) -> Vec<u8> {
    let base = history.base().map_or(Value::Nil, |base| Value::Binary(write_record(base)));
    let patches = history.patches().map(|patch| Value::Binary(write_patch(patch)));
    write_values(&[Value::Array([base].into_iter().chain(patches).collect())])
}

fn write(
    format: u64,
    value: &[u8],
    stamp: &Stamp,
    signature: Option<&Signature>,
    rest: &[Value],
) -> Vec<u8> {
    let Stamp { term, start, ref owner, time, seq, lease, ttl } = *stamp;
    let owner = match (owner.encoding(), std::str::from_utf8(owner.text())) {
        (IdEncoding::Str, Ok(text)) => Value::from(text),
        _ => Value::from(owner.text()),
    };
    let signature = signature.map_or(Value::Nil, |it| it.to_bytes()[..].into());
    let [term, start, time] = [term, start, time].map(Value::from);
    let stamp = [owner, term, start, time, seq.into(), lease.into(), ttl.into(), signature];
    let head = [0x9a + rest.len() as u8, format as u8];
    [&head, value, &write_values(&stamp), &write_values(rest)].concat()
}

/// A record, and whether it still has a value that has expired.
pub(crate) fn read_record(
    key: &[u8],
    bytes: &[u8],
    owners: &mut Owners,
    leasing: bool,
) -> Result<(Record, bool), RecordError> {
    // Its fields are no array, and the first one is the format.
    if bytes.first() == Some(&1) {
        let fields = RawValue::from_bytes(&[&[0x98], bytes].concat(), &OWN_FILE)?;
        return Ok((parse_format_1(owners, &fields, leasing).ok_or(RecordError::Unknown)?, false));
    }
    let bytes = RawValue::from_bytes(bytes, &OWN_FILE)?;
    let record = parse(owners, &bytes).and_then(|(format, record, rest)| match format {
        MAP => {
            let Element::Bin(bytes) = record.live()?.element() else { return None };
            Some((read_history(key, bytes, owners, None)?.into_record(Source::OWN)?, false))
        }
        _ => whole((format, record, rest)),
    });
    record.ok_or(RecordError::Unknown)
}

pub(crate) fn read_patch(
    key: &[u8],
    bytes: &[u8],
    owners: &mut Owners,
    limits: &Limits,
) -> Option<Patch> {
    let bytes = RawValue::from_bytes(bytes, limits).ok()?;
    let (PATCH, record, mut rest) = parse(owners, &bytes)? else { return None };
    let follows = rest.next()?.as_u64();
    let changes = [record.value?, RawValue::canonical(&rest.next()?)];
    let are_maps = changes.iter().all(|it| matches!(it.element(), Element::Map(_)));
    let patch = Patch::new(key, record.stamp, follows, changes);
    are_maps.then(|| patch.signed(record.signature.map(|it| *it)))
}

/// Reads what [`write_history`] wrote. That of a peer has to be within `limits`.
pub(crate) fn read_history(
    key: &[u8],
    bytes: &[u8],
    owners: &mut Owners,
    limits: Option<&Limits>,
) -> Option<History> {
    let fits = |value: &RawValue| limits.is_none_or(|limits| fit::check(value, limits).is_ok());
    let around =
        limits.map_or(OWN_FILE, |it| Limits { items: it.items.saturating_mul(2), ..OWN_FILE });
    let parts = RawValue::from_bytes(bytes, &OWN_FILE).ok()?;
    let mut parts = parts.element().as_array()?;
    let base = match parts.next()?.text_bytes() {
        Some(base) => Some(whole(parse(owners, &RawValue::from_bytes(base, &around).ok()?)?)?.0),
        None => None,
    };
    let term = base.as_ref().map(|base| base.stamp.term);
    let mut history = History::on(base);
    for part in parts {
        let patch = read_patch(key, part.text_bytes()?, owners, &around)?;
        let is_sound = Some(patch.stamp.term) > term
            && limits.is_none_or(|it| history.size() + patch.size() <= it.decompressed as usize)
            && fits(&patch.entries)
            && fits(&patch.removed);
        is_sound.then(|| history.add(&Arc::new(patch)))?;
    }
    (history.last().is_some() && history.base().and_then(Record::live).is_none_or(fits))
        .then_some(history)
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
        Element::Bin(bytes) => Some(Box::new(Signature::from_bytes(bytes.as_array()?))),
        _ => None,
    };
    Some((format, Record { signature, ..Record::new(value, stamp, Source::OWN) }, fields))
}

/// A `set` or a deletion, as for [`read_record`]. `None`: it is of another format.
fn whole((format, mut record, mut rest): Parsed<'_>) -> Option<(Record, bool)> {
    if !matches!((format, rest.len()), (FORMAT | MERGED, 1) | (CHOSEN | EXPIRED, 2)) {
        return None;
    }
    let Element::Bool(flag) = rest.next()? else { return None };
    if format != EXPIRED {
        return Some((Record { is_merged: format == MERGED, ..record }, flag));
    }
    let digest = record.value.take().filter(|_| record.stamp.ttl > 0)?;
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
