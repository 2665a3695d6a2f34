//! `[retention]`: how long things stay.

use std::time::Duration;

use serde::Deserialize;

use super::values::duration_if_any;

/// What has no time stays always.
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
    /// None: as each table says.
    #[serde(deserialize_with = "duration_if_any")]
    pub lake_versions: Option<Duration>,
}
