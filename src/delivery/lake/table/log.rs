//! Inspects a table's Delta log in storage, from its newest checkpoint on.

use std::collections::HashSet;

use futures_util::TryStreamExt as _;
use object_store::{ObjectStoreExt as _, path::Path};

use super::Table;
use crate::{
    entry::{self, LastCheckpoint, POINTER},
    error::Error,
};

impl Table {
    /// Reads the version and size of the Delta log's latest checkpoint from `_last_checkpoint`. Returns version 0 if that file
    /// is missing or invalid.
    pub(crate) async fn pointer(&self) -> Result<LastCheckpoint, Error> {
        let Ok(found) = self.limited(self.delta.object_store().get(&entry::path(POINTER))).await? else {
            return Ok(LastCheckpoint::default());
        };
        let bytes = self.limited(found.bytes()).await?.map_err(|error| Error::reason(&self.dataset, error))?;
        Ok(LastCheckpoint::read(&bytes).unwrap_or_default())
    }

    /// Returns whether all commits since the newest checkpoint exist. The library's cached state does not notice a missing
    /// one, but readers fail on it.
    pub(crate) async fn is_log_complete(&self) -> Result<bool, Error> {
        let (last, Some(version)) = (self.pointer().await?.version, self.version()) else { return Ok(true) };
        let expected = if last == 0 { 0 } else { last + 1 }..=version;
        // Every file name of that version sorts after its bare digits.
        let (store, before) = (self.delta.object_store(), entry::path(&format!("{last:020}")));
        let files = store.list_with_offset(Some(&Path::from(entry::LOG)), &before).try_collect::<Vec<_>>();
        let Ok(files) = self.limited(files).await? else { return Ok(false) };
        let present: HashSet<u64> = files.iter().filter_map(|file| entry::commit_of(&file.location)).collect();
        Ok(expected.into_iter().all(|version| present.contains(&version)))
    }
}
