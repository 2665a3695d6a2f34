//! Counts the rows of each lake table from the statistics in its Delta log, without reading data files.

use std::{collections::HashMap, time::Duration};

use deltalake_core::{DeltaTableBuilder, kernel::LogicalFileView};
use serde_json::Value;

use super::{Error, location::location, table::limited};

/// The timeout for one storage request.
const TIME_LIMIT: Duration = Duration::from_secs(60);
/// The dataset name used in errors about the lake's root.
const ROOT: &str = "(root)";

/// Returns the row count of each dataset, sorted by name. Includes tables that the hub did not create.
///
/// # Errors
/// [`super::LOCATION`] for an invalid root, or a storage error.
pub async fn counts(root: &str, storage: &HashMap<String, String>) -> Result<Vec<(String, u64)>, Error> {
    let root = location(root)?;
    let failed = |error| Error::table(ROOT, error);
    let lake = DeltaTableBuilder::from_url(root.clone()).map_err(failed)?.with_storage_options(storage.clone());
    let store = lake.build_storage().map_err(failed)?.object_store();
    let listed = limited(ROOT, TIME_LIMIT, store.list_with_delimiter(None)).await?;
    let folders = listed.map_err(|error| Error::reason(ROOT, error))?.common_prefixes;
    let mut counts = Vec::with_capacity(folders.len());
    for dataset in folders.iter().filter_map(|folder| folder.filename()) {
        let failed = |error| Error::table(dataset, error);
        let url = root.join(&format!("{dataset}/")).map_err(|error| Error::reason(dataset, error))?;
        let builder = DeltaTableBuilder::from_url(url).map_err(failed)?.with_storage_options(storage.clone());
        let mut table = builder.build().map_err(failed)?;
        if !limited(dataset, TIME_LIMIT, table.verify_deltatable_existence()).await?.map_err(failed)? {
            continue;
        }
        limited(dataset, TIME_LIMIT, table.load()).await?.map_err(failed)?;
        let state = limited(dataset, TIME_LIMIT, table.eager_snapshot()).await?.map_err(failed)?;
        counts.push((dataset.to_owned(), state.log_data().iter().map(|file| rows(&file)).sum()));
    }
    counts.sort();
    Ok(counts)
}

/// Returns a data file's row count like [`stated`], or 0 if the Delta log has no statistics for it.
pub(super) fn rows(file: &LogicalFileView) -> u64 {
    stated(file).unwrap_or(0)
}

/// Returns a file's row count from its statistics, minus rows hidden by a deletion vector. Returns `None` without statistics,
/// which other engines may omit.
pub(super) fn stated(file: &LogicalFileView) -> Option<u64> {
    let parsed = file.num_records().map(|rows| rows as u64);
    let raw = || {
        let stats: Value = serde_json::from_str(&file.stats()?).ok()?;
        stats.get("numRecords")?.as_u64()
    };
    let deleted = file.deletion_vector_descriptor().map_or(0, |vector| u64::try_from(vector.cardinality).unwrap_or(0));
    parsed.or_else(raw).map(|rows| rows.saturating_sub(deleted))
}
