//! Fsyncs local lake files. The local object store does not call `fsync`, and a record may be acked only once it survives a
//! power cut. Real object stores need nothing.

use std::{
    collections::HashSet,
    fs::File,
    io,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use deltalake_core::logstore::object_store::path::Path;
use url::Url;

use files::durable::flush_folder;

/// Fsyncs the files of a local table. Does nothing for an object store.
#[derive(Debug, Clone)]
pub(super) struct FileSyncer {
    root: Option<PathBuf>,
    /// Directories whose entries in their parents have already been flushed.
    synced_dirs: Arc<Mutex<HashSet<PathBuf>>>,
}

impl FileSyncer {
    pub(super) fn of(table: &Url) -> Self {
        let root = if table.scheme() == "file" { table.to_file_path().ok() } else { None };
        Self { root, synced_dirs: Arc::default() }
    }

    /// Fsyncs a new file of a local table and its directory, and on first use of that directory also its ancestors up to the
    /// lake's root. Does nothing for an object store.
    pub(super) async fn flush(&self, path: &Path) -> io::Result<()> {
        let Some(root) = self.root.clone() else { return Ok(()) };
        let (path, synced_dirs) = (path.clone(), Arc::clone(&self.synced_dirs));
        let work = move || {
            let file = root.join(path.as_ref());
            File::open(&file)?.sync_all()?;
            let Some(folder) = file.parent() else { return Ok(()) };
            flush_folder(folder)?;
            if synced_dirs.lock().unwrap_or_else(PoisonError::into_inner).contains(folder) {
                return Ok(());
            }
            let lake_root = root.parent().unwrap_or(&root);
            for folder in folder.ancestors().skip(1).take_while(|folder| folder.starts_with(lake_root)) {
                flush_folder(folder)?;
            }
            synced_dirs.lock().unwrap_or_else(PoisonError::into_inner).insert(folder.to_owned());
            Ok(())
        };
        tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
    }
}
