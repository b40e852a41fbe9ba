//! The fields of the replies that the program reads itself. Other releases send and read them, too.

use serde::{Deserialize, Serialize};

/// Of `export_page`.
#[derive(Deserialize, Serialize)]
pub(crate) struct ExportPage {
    pub(crate) lines: Vec<String>,
    pub(crate) total: Option<u64>,
    pub(crate) next: Option<String>,
}

/// Of `import_lines`, also when it fails.
#[derive(Clone, Copy, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct ImportCounts {
    /// The record that was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) index: Option<usize>,
    pub(crate) written: u64,
    pub(crate) unchanged: u64,
    pub(crate) expired: u64,
}

/// Of `hold`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Grant {
    /// As text: not every reader of JSON has integers of this size.
    pub(crate) token: String,
    pub(crate) warning: Option<String>,
}

/// Of `hold` and `lock_renewed`.
#[derive(Deserialize, Serialize)]
pub(crate) struct LockDeadline {
    pub(crate) left_ms: u64,
    pub(crate) until_ms: u64,
}

/// Of the events of `backup_stream`.
#[derive(Deserialize, Serialize)]
pub(crate) struct BackupPart {
    pub(crate) base64: String,
}

/// Of `backup_stream` and `backup`.
#[derive(Deserialize, Serialize)]
pub(crate) struct BackupSize {
    pub(crate) size: u64,
}
