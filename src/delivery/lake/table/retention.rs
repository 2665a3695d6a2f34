//! Manages the two table properties for the retention of the log and of replaced files. Other engines may set them too.

use std::{collections::HashMap, time::Duration};

use deltalake_core::{DeltaTableError, table::config::TableProperty};

use super::{Table, properties};
use crate::{LakeOptions, error::Error};

/// The defaults of earlier hub versions, for the log and for files.
const OLD_DEFAULTS: [Duration; 2] = [Duration::from_secs(48 * 3_600), Duration::from_secs(7 * 24 * 3_600)];

/// One retention property of a table, with its text and its parsed value.
struct RetentionProperty {
    property: TableProperty,
    text: Option<String>,
    /// The value as the Delta library parses it.
    parsed: Option<Duration>,
}

impl RetentionProperty {
    /// Returns the retention period as Spark parses the property's text, such as `365 days` or `INTERVAL 1 WEEK 3 DAYS`.
    /// Returns `None` if the property is unset or unparsable.
    fn intended_duration(&self) -> Option<Duration> {
        let text = self.text.as_ref()?.trim().to_lowercase();
        humantime::parse_duration(text.trim_start_matches("interval").trim_start()).ok().or(self.parsed)
    }

    /// Returns whether the property is set but the Delta library cannot parse it, or reads a shorter period than Spark does.
    /// The library knows only one syntax and otherwise uses its default.
    fn is_misread(&self) -> bool {
        self.text.is_some() && (self.parsed.is_none() || self.parsed < self.intended_duration())
    }

    /// Returns the new text for this Delta retention property, or `None` if it needs no change. The period becomes `wanted` if
    /// the configuration sets a retention (`is_set`), or if the property still has the hub's old default `former`. Otherwise
    /// the period is kept, and is only reworded if the Delta library would misread its syntax.
    fn change(&self, former: Duration, wanted: Duration, is_set: bool) -> Option<String> {
        if is_set || self.text == Some(interval(former)) {
            return (self.parsed != Some(wanted)).then(|| interval(wanted));
        }
        // Use minutes, because the hub recognises its own values by the unit seconds.
        self.intended_duration()
            .filter(|_| self.is_misread())
            .map(|intended| format!("interval {} minutes", intended.as_secs().div_ceil(60)))
    }
}

impl Table {
    /// Sets the table's retention of log entries and replaced files from `options`. Replaces the hub's old defaults of a few
    /// days, which forced readers to start over after a holiday. Values set by other engines are kept unless the configuration
    /// sets a retention.
    pub(super) async fn apply_retention(&mut self, options: &LakeOptions) -> Result<(), Error> {
        let mut changes = HashMap::new();
        for ((current, former), wanted) in
            self.retention_properties()?.into_iter().zip(OLD_DEFAULTS).zip([options.log_retention, options.file_retention])
        {
            changes.extend(
                current.change(former, wanted, options.sets_retention).map(|text| (current.property.as_ref().to_owned(), text)),
            );
        }
        // An unwritable table stops its own deliveries, but must not stop the hub from starting.
        if changes.is_empty() || self.reject_unsupported_features().is_err() {
            return Ok(());
        }
        let set = self.delta.clone().set_tbl_properties().with_properties(changes).with_commit_properties(properties());
        match self.limited(set.into_future()).await? {
            // On a conflict, the next start retries.
            Ok(_) | Err(DeltaTableError::Transaction { .. } | DeltaTableError::VersionAlreadyExists(_)) => self.refresh().await,
            Err(error) => Err(self.error(error)),
        }
    }

    /// Fails if the library would misread a retention property, so that nothing is deleted too early.
    pub(crate) fn check_retention_is_parsable(&self) -> Result<(), Error> {
        let Some(property) = self.retention_properties()?.into_iter().find(RetentionProperty::is_misread) else { return Ok(()) };
        let reason =
            format!("nothing is removed from it until `{}` is written like `interval 30 days`", property.property.as_ref());
        Err(Error::reason(&self.dataset, reason))
    }

    fn retention_properties(&self) -> Result<[RetentionProperty; 2], Error> {
        let state = self.delta.state().map_err(|error| self.error(error))?;
        let (texts, config) = (state.metadata().configuration(), state.table_config());
        let both = [
            (TableProperty::LogRetentionDuration, config.log_retention_duration),
            (TableProperty::DeletedFileRetentionDuration, config.deleted_file_retention_duration),
        ];
        Ok(both.map(|(property, read)| RetentionProperty { text: texts.get(property.as_ref()).cloned(), property, parsed: read }))
    }
}

pub(super) fn interval(duration: Duration) -> String {
    format!("interval {} seconds", duration.as_secs())
}
