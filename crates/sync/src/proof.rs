//! Verifies the signatures of records.
//!
//! The task that reads a link calls [`verify`], so that the node's lock is free meanwhile. Without its mark, as in
//! the simulator or a browser, the store verifies each record that it is about to hold.

use rs2p_base::Signature;
use rs2p_wire::{Element, Limits, MainFlag, Message, RawValue, SubFlag};

use crate::key::overlay_key;
use crate::messages::{
    RECORDS, read_delta, read_records, read_trailer, root_message, store_message,
};
use crate::owner::{Owner, Owners};
use crate::record::{Base, Hash, Overlay, Paths, Record};
use crate::source::Source;

/// Whether a message proves all that it contains: see [`Verifier`](rs2p_base::Verifier). That does not include the
/// record that results from a new lease, since it depends on the value in the store.
pub(crate) fn verify(message: &Message, context: &str, limits: &Limits) -> bool {
    let is_broadcast = message.kind() == MainFlag::Broadcast;
    match message.sub_flag() {
        Some(SubFlag::Store) => is_broadcast && is_own_proof(message, limits) == Some(true),
        Some(SubFlag::Delta) => {
            is_broadcast && is_delta_signed(message, context, limits) == Some(true)
        }
        Some(SubFlag::Other(RECORDS)) => {
            let records = read_records(message, limits, &mut Owners::default(), Source::OWN);
            let mut prover = Prover::default();
            let is_proven =
                |(key, record): &(&[u8], Record)| prover.is_signed(key, record, context, limits);
            records.is_some_and(|all| all.iter().all(is_proven))
        }
        _ => false,
    }
}

/// Verifies records, and a signature that consecutive ones share only once.
#[derive(Debug, Default)]
pub(crate) struct Prover {
    /// The last root with a valid signature, and its signer.
    proven: Option<(Hash, Signature, Owner)>,
    paths: Paths,
}

impl Prover {
    /// Whether the author of each write in a record has signed it. Nothing can prove one that has expired.
    pub(crate) fn is_signed(
        &mut self,
        key: &[u8],
        record: &Record,
        context: &str,
        limits: &Limits,
    ) -> bool {
        if let Some(overlay) = &record.overlay {
            let (name, mut touches) = (overlay_key(key), overlay.touches());
            let base = overlay.base.as_ref().filter(|base| !is_vouched_for(base, overlay));
            return touches.all(|touch| self.is_signed(&name, &touch.to_record(), context, limits))
                && base.is_none_or(|base| self.is_signed(key, &base.record, context, limits));
        }
        record.is_expired() || self.is_of_owner(key, record, context, limits) == Some(true)
    }

    fn is_of_owner(
        &mut self,
        key: &[u8],
        record: &Record,
        context: &str,
        limits: &Limits,
    ) -> Option<bool> {
        let (proof, owner) = (record.signature.as_ref()?, &record.version.owner);
        let is_signed = |message: Message| {
            let signer = proof.signature.signer(context, message.body());
            signer.is_some_and(|signer| owner.text() == signer.to_text().as_bytes())
        };
        if !proof.is_shared() {
            return Some(is_signed(store_message(key, record, limits)?));
        }
        let root = self.paths.root(proof, record.digest(key));
        let claim = (root, proof.signature, owner.clone());
        if self.proven.as_ref() != Some(&claim) {
            if !is_signed(root_message(root, limits)?) {
                return Some(false);
            }
            self.proven = Some(claim);
        }
        Some(true)
    }
}

/// Only its removed entries could prove a base that has lost some. Readers see the author of the deltas as its owner.
fn is_vouched_for(base: &Base, overlay: &Overlay) -> bool {
    base.is_shrunk && base.record.live().is_some_and(RawValue::is_map) && overlay.has_deltas()
}

/// Whether each write in a delta has its signature; `None` if it cannot be read.
fn is_delta_signed(message: &Message, context: &str, limits: &Limits) -> Option<bool> {
    let (key, delta) = read_delta(message, limits, &mut Owners::default(), Source::OWN)?;
    let (mut prover, mut entries) = (Prover::default(), delta.entries.iter());
    Some(
        prover.is_signed(key, &delta.to_record(Source::OWN), context, limits)
            && entries.all(|(key, entry)| prover.is_signed(key, entry, context, limits)),
    )
}

/// Whether the signature of a broadcast is also that of its record. Other nodes rebuild the message from the
/// record, so it has to be in exactly that form.
fn is_own_proof(message: &Message, limits: &Limits) -> Option<bool> {
    let (signed, _) = message.signature()?;
    let mut payload = message.elements(limits).ok()?;
    let (key, value) = (payload.nth(1)?.text_bytes()?, payload.next()?);
    let value = (!matches!(value, Element::Nil)).then(|| RawValue::canonical(&value));
    let version = read_trailer(message, limits, &mut Owners::default())?;
    let record = Record::new(value, version, Source::OWN);
    Some(store_message(key, &record, limits)?.body() == signed)
}

#[cfg(test)]
mod tests {
    use rs2p_base::Identity;
    use rs2p_wire::{IdEncoding, MessageWriter};

    use super::*;
    use crate::messages::write_records;
    use crate::record::Proof;
    use crate::record::tests::version;

    /// A record of the node 1, which the node `signer` has signed for the key `key`.
    fn record(signer: u8) -> Record {
        let [owner, signer] = [1, signer].map(|number| Identity::from_secret([number; 32]));
        let owner = Owner::new(owner.id(), IdEncoding::Bin);
        let version = version(&owner, 1_500_000_000);
        let mut record = Record::new(None, version, Source::OWN);
        let message = store_message(b"key", &record, &Limits::default()).unwrap();
        record.signature = Some(Proof::single(signer.sign("context", message.body())));
        record
    }

    #[test]
    fn one_forged_record_leaves_a_message_unverified() {
        let limits = Limits::default();
        let verifies = |records: &[(&[u8], &Record)]| {
            let records = Vec::from_iter(records.iter().map(|it| (it.0.into(), it.1.clone())));
            let records = &records[..];
            let packets = crate::messages::size_of_records(records).0;
            let mut writer =
                MessageWriter::new(MainFlag::Whisper, IdEncoding::Bin, "ada", 0, packets);
            write_records(&mut writer, records);
            verify(&writer.finish(&limits).unwrap(), "context", &limits)
        };
        let (genuine, forged) = (record(1), record(2));
        let unsigned = Record { signature: None, ..genuine.clone() };
        assert!(verifies(&[(b"key", &genuine)]));
        for wrong in [(&b"key"[..], &forged), (b"key", &unsigned), (b"other", &genuine)] {
            assert!(!verifies(&[(b"key", &genuine), wrong]));
        }
    }

    #[test]
    fn a_broadcast_proves_its_record_only_in_the_form_that_others_rebuild() {
        let (limits, record) = (Limits::default(), record(1));
        let signature = record.signature.as_ref().unwrap().signature.to_bytes();
        let verifies = |message: &Message| {
            verify(&message.with_signature(&signature, &limits).unwrap(), "context", &limits)
        };
        let message = store_message(b"key", &record, &limits).unwrap();
        assert!(verifies(&message));
        assert!(!verifies(&message.with_nonce(1, &limits).unwrap()));
    }
}
