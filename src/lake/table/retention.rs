//! How long a table keeps its log and replaced files: two of its properties, which others may set too.

use std::{collections::HashMap, time::Duration};

use deltalake_core::{DeltaTableError, table::config::TableProperty};

use super::{Table, properties};
use crate::{LakeOptions, error::Error};

/// What tables of earlier versions have, for the log and for files.
const FORMER: [Duration; 2] = [Duration::from_secs(48 * 3_600), Duration::from_secs(7 * 24 * 3_600)];

/// One of the two properties.
struct Kept {
    property: TableProperty,
    text: Option<String>,
    /// What the library makes of it.
    read: Option<Duration>,
}

impl Kept {
    /// As Spark takes it: `365 days`, `INTERVAL 1 WEEK 3 DAYS`.
    fn meant(&self) -> Option<Duration> {
        let text = self.text.as_ref()?.trim().to_lowercase();
        humantime::parse_duration(text.trim_start_matches("interval").trim_start()).ok().or(self.read)
    }

    /// The library knows one spelling, and has a default of its own for the others.
    fn is_misread(&self) -> bool {
        self.text.is_some() && (self.read.is_none() || self.read < self.meant())
    }

    /// What it is to say from now on, if that is something else.
    fn change(&self, former: Duration, wanted: Duration, is_set: bool) -> Option<String> {
        if is_set || self.text == Some(interval(former)) {
            return (self.read != Some(wanted)).then(|| interval(wanted));
        }
        // Not in seconds, by which the hub knows its own.
        self.meant().filter(|_| self.is_misread()).map(|meant| format!("interval {} minutes", meant.as_secs().div_ceil(60)))
    }
}

impl Table {
    /// Tables of earlier versions forgot within days, and a reader that had rested over a holiday had to begin anew. What somebody
    /// else has set stays, unless the settings say how long.
    pub(super) async fn retain(&mut self, options: &LakeOptions) -> Result<(), Error> {
        let mut changes = HashMap::new();
        for ((kept, former), wanted) in self.kept()?.into_iter().zip(FORMER).zip([options.log_retention, options.file_retention])
        {
            changes.extend(
                kept.change(former, wanted, options.sets_retention).map(|text| (kept.property.as_ref().to_owned(), text)),
            );
        }
        // That it cannot be written stops its deliveries, and not the start.
        if changes.is_empty() || self.refuse_foreign_features().is_err() {
            return Ok(());
        }
        let set = self.delta.clone().set_tbl_properties().with_properties(changes).with_commit_properties(properties());
        match self.limited(set.into_future()).await? {
            // Somebody else wrote at the same moment: the next start does it.
            Ok(_) | Err(DeltaTableError::Transaction { .. } | DeltaTableError::VersionAlreadyExists(_)) => self.refresh().await,
            Err(error) => Err(self.error(error)),
        }
    }

    /// Nothing is removed by a time that was not meant.
    pub(crate) fn refuse_misread_retention(&self) -> Result<(), Error> {
        let Some(kept) = self.kept()?.into_iter().find(Kept::is_misread) else { return Ok(()) };
        let reason = format!("nothing is removed from it until `{}` is written like `interval 30 days`", kept.property.as_ref());
        Err(Error::reason(&self.dataset, reason))
    }

    fn kept(&self) -> Result<[Kept; 2], Error> {
        let state = self.delta.state().map_err(|error| self.error(error))?;
        let (texts, set) = (state.metadata().configuration(), state.table_config());
        let both = [
            (TableProperty::LogRetentionDuration, set.log_retention_duration),
            (TableProperty::DeletedFileRetentionDuration, set.deleted_file_retention_duration),
        ];
        Ok(both.map(|(property, read)| Kept { text: texts.get(property.as_ref()).cloned(), property, read }))
    }
}

pub(super) fn interval(duration: Duration) -> String {
    format!("interval {} seconds", duration.as_secs())
}
