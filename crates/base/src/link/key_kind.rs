//! The kinds of network keys, as nodes announce them in the handshake.

use std::fmt;

use crate::link::handshake::Capability;

/// What a network key states about signatures. Nodes of different kinds would drop each other's
/// writes, so they refuse the link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyKind {
    /// The key has format 1, which states nothing. Members sign each message.
    Format1,
    /// Members sign. All of them can verify one signature for a batch of messages.
    Signing,
    /// Members do not sign.
    Trusting,
}

impl KeyKind {
    /// The capability that announces the kind. Format 1 has none.
    pub(crate) fn capability(self) -> Option<Capability> {
        match self {
            Self::Format1 => None,
            Self::Signing => Some(Capability::SIGNING_KEY),
            Self::Trusting => Some(Capability::TRUSTING_KEY),
        }
    }

    /// The kind that a node with these capabilities announces.
    pub(crate) fn announced_by(capabilities: &[Capability]) -> Self {
        let is_announced = |kind: &Self| {
            kind.capability().is_some_and(|capability| capabilities.contains(&capability))
        };
        [Self::Signing, Self::Trusting].into_iter().find(is_announced).unwrap_or(Self::Format1)
    }
}

/// As the key file states it.
impl fmt::Display for KeyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Format1 => "format 1",
            Self::Signing => "members sign",
            Self::Trusting => "members trusted",
        })
    }
}
