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
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Busy => "busy",
            Self::Disk => "disk",
            Self::Time => "time",
            Self::Invalid => "invalid",
        }
    }

    pub(super) fn read(word: &str) -> Option<Self> {
        let all = [Self::Full, Self::Busy, Self::Disk, Self::Time, Self::Invalid];
        all.into_iter().find(|reason| reason.word() == word)
    }
}
