//! The paging and polling settings of a web API, taken from its adapter.

use serde_json::Value;

use crate::{load::LoadConfig, watermark::WatermarkFormat};
use errors::Fault;
use formats::options;
use model::event::System;

/// The settings for polling a paged API, independent of its format (JSON or SOAP).
pub struct PagingPlan {
    pub system: System,
    pub object: String,
    /// The fields that identify a row. `updated` is the field with its last change time.
    pub key: Vec<String>,
    pub updated: String,
    /// The format of `updated`, if it cannot be detected.
    pub kind: Option<WatermarkFormat>,
    pub overlap: i64,
    pub page_size: u64,
    pub first_page: u64,
    /// Whether only the last page is short. The server may fail on a request for the page after it.
    pub ends_short: bool,
    /// Whether paging uses cursors.
    pub cursor: bool,
    /// The name of the API in errors. `pointer` is the JSON pointer to its rows, if there is one.
    pub shown: String,
    pub pointer: Option<String>,
    /// The `since` value of the very first poll.
    pub start: Option<String>,
    /// The other options that affect which rows a `since` returns. They are part of the position's fingerprint.
    pub query_options: Value,
    /// The full-load settings, if keys are tracked to detect deleted rows.
    pub loads: Option<LoadConfig>,
}

impl PagingPlan {
    /// Returns the configured watermark format, or detects it from the value `updated`.
    pub fn kind_of(&self, updated: &str) -> WatermarkFormat {
        self.kind.unwrap_or_else(|| {
            if WatermarkFormat::Digits.parse_units(updated).is_some() {
                WatermarkFormat::Digits
            } else {
                WatermarkFormat::Timestamp
            }
        })
    }

    /// Parses a row's change time into Unix milliseconds or a counter value, or `None` if it is invalid. .NET dates are parsed
    /// only if the adapter configures a format, because they do not show which format the `since` parameter needs.
    pub fn units(&self, updated: &str) -> Option<i64> {
        self.kind.and_then(|_| parse_dot_net_date(updated)).or_else(|| self.kind_of(updated).parse_units(updated))
    }

    /// Validates the options common to all paged sources, appending errors to `faults`. Returns the overlap in milliseconds.
    pub fn check(overlap: Option<&str>, page_size: u64, key: &[String], faults: &mut Vec<Fault>) -> i64 {
        if page_size == 0 || page_size > 1000 {
            faults.push(options::invalid_option("page_size", "must be between 1 and 1000"));
        }
        if key.is_empty() {
            faults.push(options::invalid_option("key", "must list the fields that identify a row"));
        }
        options::parse_duration_millis(overlap.unwrap_or("5m")).unwrap_or_else(|| {
            faults.push(options::invalid_option("overlap", "is not a valid duration").expected("for example `5m`"));
            0
        })
    }
}

/// Returns the milliseconds in `/Date(1499065445000+0800)/`. The zone suffix does not affect the instant.
fn parse_dot_net_date(text: &str) -> Option<i64> {
    let inner = text.strip_prefix("/Date(")?.strip_suffix(")/")?;
    inner.parse().ok().or_else(|| inner.rsplit_once(['+', '-'])?.0.parse().ok())
}
