//! The `[retention]` section: how long data is kept.

use std::time::Duration;

use serde::Deserialize;

use super::values::duration_if_any;

/// Retention periods. Data without a period is kept forever.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Retention {
    #[serde(deserialize_with = "duration_if_any")]
    pub ledger: Option<Duration>,
    #[serde(deserialize_with = "duration_if_any")]
    pub receipts: Option<Duration>,
    pub archive: String,
    #[serde(deserialize_with = "duration_if_any")]
    pub dead_letters: Option<Duration>,
    #[serde(deserialize_with = "duration_if_any")]
    pub files: Option<Duration>,
    /// How long old lake table versions are kept. `None` uses each table's own setting.
    #[serde(deserialize_with = "duration_if_any")]
    pub lake_versions: Option<Duration>,
}
