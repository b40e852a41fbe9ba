//! `rs2p salvage`: the whole records of a damaged store, as an export.

use std::io::{self, BufWriter, IsTerminal as _, Write as _};
use std::path::Path;
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::export::{Line, Record};
use rs2p_control::key;
use rs2p_control::output::{printable, printable_json};
use rs2p_host::node::render::count_of_keys;
use rs2p_store::{Omitted, Salvage, StoreError};

use crate::term::stdout;

pub(crate) fn run(path: &Path) -> Result<(), Error> {
    let store = Salvage::open(path).map_err(|error| match error {
        StoreError::NotAStore { .. } => Error::failed(format!(
            "{error}. A node names its damaged store when it refuses to start"
        )),
        error => Error::failed(error),
    })?;
    let now = Time::from_millis(UNIX_EPOCH.elapsed().map_or(0, |it| it.as_millis() as u64));
    let is_ring = match store.kind() {
        Some(kind) if kind.starts_with("rs2p-chord ") => true,
        Some(kind) if kind.starts_with("rs2p-sync ") => false,
        Some(kind) => {
            let text = "only stores of `sync`, `chord` and `seed` nodes can be salvaged";
            return Err(Error::failed(format!("{} holds {kind:?}: {text}", path.display())));
        }
        // The label is lost, so the first record of a ring decides.
        None => rs2p_chord::salvage(&store, now, |_, _, _, _| Err(())).is_err(),
    };
    let (mut out, is_for_terminal) = (BufWriter::new(io::stdout()), io::stdout().is_terminal());
    let mut put = |line: Line| {
        let text = if is_for_terminal { printable_json(&line.to_text()) } else { line.to_text() };
        writeln!(out, "{text}").map_err(|error| stdout::lost(&error))
    };
    put(Line::Begin)?;
    let (mut count, mut unconfirmed) = (0, 0_u64);
    let emit = |key: &[u8], value, expiry: Option<Time>, is_confirmed: bool| {
        let key = Bytes::copy_from_slice(key);
        count += 1;
        if !is_confirmed {
            unconfirmed += 1;
            remark(&format!("unconfirmed: {}", key::to_json(&key)));
        }
        // An export has whole seconds, and a value never ends early.
        let expiry = expiry.map(|time| Time::from_secs(time.as_millis().div_ceil(1_000)));
        put(Line::Record(Record { key, value, expiry }))
    };
    let Omitted { unreadable, withheld, .. } = match is_ring {
        true => rs2p_chord::salvage(&store, now, emit)?,
        false => rs2p_sync::salvage(&store, now, emit)?,
    };
    put(Line::End(count))?;
    out.flush().map_err(|error| stdout::lost(&error))?;

    remark(&format!("salvaged {}", count_of_keys(count as usize)));
    for (count, what) in [
        (unconfirmed, "unconfirmed keys, which may be outdated or deleted"),
        (unreadable, "records left out because their values are damaged"),
        (withheld, "withheld records left out because the network may have deleted them"),
    ] {
        if count > 0 {
            remark(&format!("{what}: {count}"));
        }
    }
    if is_ring {
        remark("a member has only its share of a ring, and other members can have later writes");
    }
    if store.is_whole() && unreadable == 0 {
        return Ok(());
    }
    let text = format!(
        "the export is incomplete: {} is damaged, so any key can be missing. `rs2p import` accepts \
         what was salvaged",
        path.display()
    );
    Err(Error::new(ErrorKind::Incomplete, text))
}

/// If it is lost, the exit status remains.
fn remark(text: &str) {
    let _ = writeln!(io::stderr(), "{}", printable(text));
}
