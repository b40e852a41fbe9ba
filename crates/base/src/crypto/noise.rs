//! Encrypted streams between nodes that share a secret, without I/O.
//!
//! `rs2p_net::Noise` uses it on sockets. Use it directly where that is not available, such as in a
//! browser.
//!
//! The dialling node sends [`Dialling::message`], and the other node responds with the message that
//! [`accept`] returns. Both then have a [`Session`], and exchange records: first a
//! [proof](Session::prove) of their identity, then data.
//!
//! # Protocol
//!
//! The handshake is `NNpsk0` of the [Noise Protocol Framework](https://noiseprotocol.org/noise.html),
//! revision 34, with Curve25519, AES-256-GCM and SHA-256, the prologue `rs2p 1` and the network key as
//! pre-shared key. Both messages have an empty payload. A record is its length in two bytes, big endian, and
//! an encrypted text of up to 65,519 bytes. The text of the first one is a [`Signature`] of the hash of the
//! handshake (section 11.2, "Channel binding").

use std::fmt;

use bytes::BytesMut;
use snow::{Builder, HandshakeState, StatelessTransportState};
use thiserror::Error;

use crate::crypto::identity::{Identity, Signature};
use crate::crypto::network_key::{NetworkKey, Secret};
use crate::node_id::NodeId;

/// The length of both messages of the handshake: an ephemeral public key and the tag of an empty text.
pub const MESSAGE: usize = 32 + TAG;
/// The size of a record's length prefix.
pub const HEADER: usize = 2;
/// The size of the authentication tag that encryption adds.
pub const TAG: usize = 16;
/// Longest text in a record, whose length has two bytes.
pub const MAX_TEXT: usize = u16::MAX as usize - TAG;

/// Why a handshake or a decryption failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NoiseError {
    /// The other side's handshake message uses another network key, or is not a Noise message.
    #[error("the other side has another network key, or none")]
    Key,
    /// The other side's proof of identity is invalid.
    #[error("the other side has not proven which node it is")]
    Proof,
    /// A record was modified, replayed or dropped in transit.
    #[error("an encrypted record was changed on its way")]
    Record,
    /// The system's random number generator failed.
    #[error("the system gives no random numbers")]
    Random,
}

/// The initiator's state, until the response arrives.
pub struct Dialling {
    state: HandshakeState,
    message: [u8; MESSAGE],
}

impl Dialling {
    /// Begins a handshake.
    ///
    /// # Errors
    /// [`NoiseError::Random`].
    pub fn new(key: &NetworkKey) -> Result<Self, NoiseError> {
        let begun = begin(key.current(), |builder| builder.build_initiator());
        let mut state = begun.map_err(|_| NoiseError::Random)?;
        let mut message = [0; MESSAGE];
        state.write_message(&[], &mut message).map_err(|_| NoiseError::Random)?;
        Ok(Self { state, message })
    }

    /// The first message of the handshake.
    #[must_use]
    pub fn message(&self) -> &[u8; MESSAGE] {
        &self.message
    }

    /// Completes the handshake with the answer of the other side.
    ///
    /// # Errors
    /// [`NoiseError::Key`].
    pub fn finish(mut self, answer: &[u8; MESSAGE]) -> Result<Session, NoiseError> {
        self.state.read_message(answer, &mut []).map_err(|_| NoiseError::Key)?;
        Session::new(self.state)
    }
}

impl fmt::Debug for Dialling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dialling").finish_non_exhaustive()
    }
}

/// Completes the handshake of a node that has dialled this one. Also returns the answer to send.
///
/// # Errors
/// [`NoiseError::Key`], after which the caller should send nothing, or [`NoiseError::Random`].
pub fn accept(
    key: &NetworkKey,
    first: &[u8; MESSAGE],
) -> Result<(Session, [u8; MESSAGE]), NoiseError> {
    let accept = |secret| -> Result<HandshakeState, snow::Error> {
        let mut state = begin(secret, |builder| builder.build_responder())?;
        state.read_message(first, &mut [])?;
        Ok(state)
    };
    let mut state = key.accepted().find_map(|secret| accept(secret).ok()).ok_or(NoiseError::Key)?;
    let mut answer = [0; MESSAGE];
    state.write_message(&[], &mut answer).map_err(|_| NoiseError::Random)?;
    Ok((Session::new(state)?, answer))
}

fn begin(
    secret: &Secret,
    build: fn(Builder<'_>) -> Result<HandshakeState, snow::Error>,
) -> Result<HandshakeState, snow::Error> {
    let params = "Noise_NNpsk0_25519_AESGCM_SHA256".parse()?;
    let builder = Builder::new(params).prologue(b"rs2p 1")?.psk(0, secret)?;
    // In a simulation, the ciphertext has to follow from the seed.
    let mut key = [0; 32];
    if super::random::fill_seeded(&mut key) {
        return build(builder.fixed_ephemeral_key_for_testing_only(&key));
    }
    build(builder)
}

/// Encrypts and decrypts records, after the handshake.
pub struct Session {
    state: StatelessTransportState,
    /// Of the handshake: different for each session, and the same at both ends.
    hash: Vec<u8>,
}

impl Session {
    fn new(state: HandshakeState) -> Result<Self, NoiseError> {
        let hash = state.get_handshake_hash().to_vec();
        let state = state.into_stateless_transport_mode().map_err(|_| NoiseError::Key)?;
        Ok(Self { state, hash })
    }

    /// Signs the handshake. The result is the plaintext of this node's first record.
    #[must_use]
    pub fn prove(&self, identity: &Identity) -> [u8; Signature::BYTES] {
        identity.sign(context(self.state.is_initiator()), &self.hash).to_bytes()
    }

    /// Verifies the plaintext of the peer's first record, and returns the peer's id.
    ///
    /// # Errors
    /// [`NoiseError::Proof`].
    pub fn peer(&self, proof: &[u8; Signature::BYTES]) -> Result<NodeId, NoiseError> {
        let signer =
            Signature::from_bytes(proof).signer(context(!self.state.is_initiator()), &self.hash);
        signer.ok_or(NoiseError::Proof)
    }

    /// Encrypts up to [`MAX_TEXT`] bytes into a record, and ignores the rest. Records are numbered
    /// from 0 in each direction.
    #[must_use]
    pub fn encrypt(&self, number: u64, text: &[u8]) -> BytesMut {
        let text = &text[..text.len().min(MAX_TEXT)];
        let length = text.len() + TAG;
        let mut record = BytesMut::zeroed(HEADER + length);
        record[..HEADER].copy_from_slice(&(length as u16).to_be_bytes());
        let written = self.state.write_message(number, text, &mut record[HEADER..]);
        debug_assert_eq!(written, Ok(length));
        record
    }

    /// Decrypts a record, without its header, into `text`, which needs room for the record's length
    /// minus [`TAG`]. Returns the length of the plaintext.
    ///
    /// # Errors
    /// [`NoiseError::Record`].
    pub fn decrypt(
        &self,
        number: u64,
        record: &[u8],
        text: &mut [u8],
    ) -> Result<usize, NoiseError> {
        self.state.read_message(number, record, text).map_err(|_| NoiseError::Record)
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").finish_non_exhaustive()
    }
}

/// What a proof is for: that of one side is worth nothing for the other.
fn context(dials: bool) -> &'static str {
    if dials { "rs2p link, dialled" } else { "rs2p link, accepted" }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sessions() -> (Session, Session) {
        let key: NetworkKey = "1".repeat(64).parse().unwrap();
        let dialling = Dialling::new(&key).unwrap();
        let (accepted, answer) = accept(&key, dialling.message()).unwrap();
        (dialling.finish(&answer).unwrap(), accepted)
    }

    #[test]
    fn a_proof_is_valid_for_one_session_and_side() {
        let ((dialled, accepted), (_, other)) = (sessions(), sessions());
        let identity = Identity::from_secret([1; 32]);
        let proof = dialled.prove(&identity);
        assert_eq!(accepted.peer(&proof), Ok(identity.id()));
        assert_eq!(dialled.peer(&proof), Err(NoiseError::Proof));
        assert_eq!(other.peer(&proof), Err(NoiseError::Proof));
    }

    #[test]
    fn a_record_is_valid_once_and_in_its_place() {
        let (dialled, accepted) = sessions();
        let record = dialled.encrypt(3, b"a secret");
        let mut text = [0; 8];
        assert_eq!(accepted.decrypt(3, &record[HEADER..], &mut text), Ok(8));
        assert_eq!(&text, b"a secret");
        assert_eq!(accepted.decrypt(4, &record[HEADER..], &mut text), Err(NoiseError::Record));
        assert_eq!(dialled.decrypt(3, &record[HEADER..], &mut text), Err(NoiseError::Record));
    }
}
