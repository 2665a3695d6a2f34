//! `[retention]`: how long things stay.

use std::time::Duration;

use serde::{Deserialize, Deserializer, de::Error};

use crate::clock;

/// What has no time stays always.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Retention {
    #[serde(deserialize_with = "duration")]
    pub ledger: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pub receipts: Option<Duration>,
    pub archive: String,
    #[serde(deserialize_with = "duration")]
    pub dead_letters: Option<Duration>,
    #[serde(deserialize_with = "duration")]
    pub files: Option<Duration>,
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text.trim().is_empty() {
        return Ok(None);
    }
    let wrong = || Error::custom(format!("`{text}` is not a duration such as 400d"));
    clock::duration(&text).map(Some).ok_or_else(wrong)
}
