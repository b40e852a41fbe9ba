//! Names and units of figures.

/// Describes a figure or a chart to the readers of a report.
///
/// ```
/// use rs2p_simnet::{FigureInfo, FigureRole};
///
/// const FIGURES: &[FigureInfo] = &[
///     FigureInfo::new("acked", "Acknowledged writes", "writes").role(FigureRole::Operations),
///     FigureInfo::new("lost", "Lost keys", "keys").role(FigureRole::Result),
///     FigureInfo::new("agreed_s", "Time until all replicas are equal", "s"),
/// ];
/// # assert_eq!(FIGURES[2].role, FigureRole::Network);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FigureInfo {
    /// The name in bounds and in JSON, or the name of a series or a distribution.
    pub key: &'static str,
    /// The name in words.
    pub words: &'static str,
    /// `share` (0 to 1, shown in percent), `s`, `ms`, `B`, or a plural such as `keys`.
    pub unit: &'static str,
    /// How the figure depends on the operations of users.
    pub role: FigureRole,
}

/// How a figure depends on the operations of users.
///
/// A bound such as `lost == 0` proves nothing if nothing was written. Bounds on [`Operations`] and
/// [`Result`] figures therefore fail until an [`Operations`] figure of the run has been above zero.
///
/// [`Operations`]: Self::Operations
/// [`Result`]: Self::Result
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FigureRole {
    /// The figure describes the network, with or without operations.
    Network,
    /// The figure counts operations.
    Operations,
    /// The figure describes the results of operations.
    Result,
}

impl FigureInfo {
    /// Describes a figure of the [network](FigureRole::Network).
    #[must_use]
    pub const fn new(key: &'static str, words: &'static str, unit: &'static str) -> Self {
        Self { key, words, unit, role: FigureRole::Network }
    }

    /// Sets the role.
    #[must_use]
    pub const fn role(mut self, role: FigureRole) -> Self {
        self.role = role;
        self
    }
}

/// The role of a figure. Figures without a description belong to the network.
pub(crate) fn role(figures: &[FigureInfo], key: &str) -> FigureRole {
    figures.iter().find(|it| it.key == key).map_or(FigureRole::Network, |it| it.role)
}

/// Describes a figure or a chart that every layer has.
pub(crate) fn common(key: &str) -> Option<FigureInfo> {
    COMMON.iter().chain(&CHARTS).find(|it| it.key == key).copied()
}

/// Keys and words of the figures that every layer has.
pub(crate) const fn common_vocabulary() -> [(&'static str, &'static str); COMMON.len()] {
    let mut pairs = [("", ""); COMMON.len()];
    let mut at = 0;
    while at < COMMON.len() {
        pairs[at] = (COMMON[at].key, COMMON[at].words);
        at += 1;
    }
    pairs
}

const COMMON: [FigureInfo; 10] = [
    FigureInfo::new("up", "Running nodes", "nodes"),
    FigureInfo::new("components", "Separate parts of the network", "parts"),
    FigureInfo::new("largest", "Nodes in the largest part", "share"),
    FigureInfo::new("one_again_s", "Time until the network is connected", "s"),
    FigureInfo::new("links", "Links per node, mean", "links"),
    FigureInfo::new("links_max", "Links per node, maximum", "links"),
    FigureInfo::new("deliveries", "Delivered messages and datagrams", "messages"),
    FigureInfo::new("broken", "Links reset by faults", "links"),
    FigureInfo::new("dials_failed", "Failed dials", "dials"),
    FigureInfo::new("dials_nowhere", "Dials to addresses that never had a node", "dials"),
];

/// Series whose names differ from the keys of figures.
const CHARTS: [FigureInfo; 3] = [
    FigureInfo::new("nodes that count", "Running honest nodes", "nodes"),
    FigureInfo::new("links of a node", "Links per node, mean", "links"),
    FigureInfo::new("links broken by faults", "Links reset by faults", "links"),
];
