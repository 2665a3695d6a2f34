//! Opens the storage that `retention.archive` names.

use std::sync::Arc;

use db::ArchiveStorage;
use errors::Fault;
use ledger::archive::{Folder, Share};
use settings::Config;

/// Opens the storage of the ledger archive.
///
/// # Errors
/// The archive's URL is invalid, or its access key is missing.
pub fn archive(config: &Config) -> Result<Arc<dyn ArchiveStorage>, Fault> {
    let named = &config.retention.archive;
    if config.retention.ledger.is_some() && !named.is_empty() && !named.starts_with("s3://") {
        return Ok(Arc::new(Share(Folder(named.into()))));
    }
    lake::files(&config.archive_url(), &lake::access(|name| config.variable(name))).map_err(|error| error.fault())
}
