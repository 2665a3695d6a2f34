//! Detects a lake whose share is not mounted.
//!
//! A bare mount point looks like a new, empty lake. Rows written there would get a receipt and then be hidden by the share. So the
//! database remembers that the lake has tables, and the hub does not start a second lake unless an operator asks for it.

use std::path::Path;

use url::Url;

use super::{
    error::{Error, NOT_MOUNTED},
    location::parse,
    repository,
};
use db::Store;
use errors::{Fault, Faults};

/// An empty file of this name in the lake's folder allows the hub to start a new lake there.
const MARKER: &str = ".civilhub";

/// Fails if the local lake folder `root` has none of the tables that this hub created earlier, which suggests an unmounted
/// network share. Passes for an object store, a hub without tables, or a folder with the `MARKER` file. It creates nothing.
///
/// # Errors
/// [`NOT_MOUNTED`], an invalid `root`, or a database failure.
pub async fn check_mounted(root: &str, store: &Store) -> Result<(), Error> {
    let Some(folder) = local_folder(&parse(root)?) else { return Ok(()) };
    let datasets = repository::tables(store).await?;
    if datasets.is_empty() || exists(&folder.join(MARKER)).await {
        return Ok(());
    }
    for dataset in &datasets {
        if exists(&folder.join(dataset).join("_delta_log")).await {
            return Ok(());
        }
    }
    let hint = format!(
        "mount its share or correct `lake.url`. To start a new lake in this folder, create an empty file `{MARKER}` in it"
    );
    let fault = Fault::new(NOT_MOUNTED, "the lake's folder has none of the tables that this hub has created");
    Err(Faults(vec![fault.in_file(folder.display().to_string()).hint(hint)]).into())
}

fn local_folder(root: &Url) -> Option<std::path::PathBuf> {
    root.to_file_path().ok().filter(|_| root.scheme() == "file")
}

async fn exists(path: &Path) -> bool {
    tokio::fs::try_exists(path).await.unwrap_or(false)
}
