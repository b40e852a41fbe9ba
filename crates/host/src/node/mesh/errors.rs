//! Why there is no connection, in words that help.

use std::io;

use rs2p_base::{CloseReason, DialError, Endpoint};
use rs2p_chord::cause::BootstrapError;
use rs2p_control::error::{Cause, Error, ErrorKind};
use rs2p_mesh::cause::ConnectError;

use crate::flags;

/// Why there is no connection, and what can be done. `network` names the flags that have to be the
/// same on both nodes.
pub(super) fn connect_error(to: &Endpoint, error: &rs2p_mesh::Error, network: &str) -> Error {
    if let Some(mismatch) = error.downcast_ref().and_then(ConnectError::version_mismatch) {
        // The node may announce another address than the one that the user has given.
        let mut mismatch = mismatch.clone();
        mismatch.address = Some(to.clone());
        return Error::new(ErrorKind::OtherVersion, mismatch.to_string());
    }
    let kind = match error.kind() {
        rs2p_mesh::ErrorKind::OtherVersion => ErrorKind::OtherVersion,
        rs2p_mesh::ErrorKind::OtherNetwork => ErrorKind::OtherNetwork,
        _ => ErrorKind::Failed,
    };
    let text = match error.downcast_ref() {
        Some(ConnectError::Dial(error)) => dial_error(error),
        Some(ConnectError::Closed(reason)) => match reason {
            CloseReason::OtherNetwork { ours, theirs } => format!(
                "{to} belongs to another network: the command (such as `rs2p sync`) and \
                 {network} have to be the same there and here (its protocol id is {theirs}, this node's is {ours})"
            ),
            CloseReason::Revoked | CloseReason::OtherKeyKind { .. } => {
                format!("not connected to {to}: {reason}")
            }
            CloseReason::Itself => {
                let text = format!("{to} is this node itself");
                return Error::new(kind, text).with_cause(Cause::OwnAddress);
            }
            CloseReason::Full => format!("{to} has peers enough; try another node"),
            CloseReason::Frame(_) | CloseReason::NoHandshake { .. } | CloseReason::Handshake(_) => {
                format!("{to} does not speak this protocol over tcp ({reason})")
            }
            CloseReason::PeerClosed => format!(
                "{to} was reached, but closed the connection without an answer. If its network has a key, add \
                 --key FILE; else --transport may differ, or the node belongs to another user"
            ),
            CloseReason::OtherTransport { transport } => {
                format!("{to} uses another transport: it speaks {transport}")
            }
            reason => format!("{to} was reached, but the connection was closed: {reason}"),
        },
        _ => error.to_string(),
    };
    Error::new(kind, text)
}

/// Why a node is not found by way of seeds, and what can be done.
pub(super) fn bootstrap_error(error: BootstrapError) -> Error {
    let BootstrapError::NoSeed { count, seed, error } = error else { return Error::failed(error) };
    let mut error = connect_error(&seed, &error, "--transport");
    if error.kind == ErrorKind::OtherNetwork {
        error.text = format!("{seed} is a node, but no seed: those are run by `rs2p seed`");
    }
    if count > 1 {
        error.text = format!("none of {count} seeds was reached: {}", error.text);
    }
    error
}

fn dial_error(error: &DialError) -> String {
    let advice = match error.kind {
        io::ErrorKind::ConnectionRefused => {
            "nobody listens there. Is the node running, and is the port right?"
        }
        io::ErrorKind::TimedOut => "nothing answers. A firewall, or a machine that is off?",
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => {
            "there is no way to that machine from here"
        }
        io::ErrorKind::NotFound => "is the name right?",
        _ => return flags::translate(error),
    };
    format!("{error}: {advice}")
}
