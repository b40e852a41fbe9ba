//! The reasons for which an rs2p node does not store a value.

/// The reason in the answer to a store request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decline {
    Full,
    Busy,
    Disk,
    Time,
    Invalid,
}

impl Decline {
    /// In the order of their codes.
    pub(crate) const ALL: [Self; 5] =
        [Self::Full, Self::Busy, Self::Disk, Self::Time, Self::Invalid];

    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Busy => "busy",
            Self::Disk => "disk",
            Self::Time => "time",
            Self::Invalid => "invalid",
        }
    }

    pub(crate) fn read(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.word() == word)
    }
}
