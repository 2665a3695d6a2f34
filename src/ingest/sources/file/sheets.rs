//! Records workbook sheets that no object reads, so that a county's new second sheet does not go unnoticed.

use super::{Error, FileSource, STEP_TIMEOUT, database_error, name::series_key};
use crate::repository::history::{SourceObject, delete_unread_sheets, save_unread_sheets};
use crypto::{fast_hex::hexed, sha::sha256};
use formats::{glob, xlsx::preview};
use model::clock;

/// How long such a record is kept, in milliseconds. It outlasts a monthly delivery, but a file name that never recurs does
/// not warn forever.
const RETENTION_MS: i64 = 40 * clock::DAY_MS;

/// The globs and options with which one object reads workbooks.
#[derive(Clone)]
pub(super) struct WorkbookSelection {
    pub globs: Vec<String>,
    pub options: toml::Table,
}

impl FileSource {
    /// Stores in the table `source_columns` which sheets of a workbook contain a table that no source object reads. The entry
    /// is replaced by the next workbook of the same series (the same export on another date), but not by that of another
    /// county.
    pub(super) async fn record_unread_sheets(&mut self, file: &str, digest: &str) -> Result<(), Error> {
        let name = file.to_lowercase();
        let fits = |selection: &&WorkbookSelection| selection.globs.iter().any(|glob| glob::matches(glob, &name));
        let objects: Vec<_> = self.workbooks.iter().filter(fits).map(|selection| selection.options.clone()).collect();
        if objects.is_empty() {
            return Ok(());
        }
        let prefix = format!("{}{SHEETS}", self.history.object);
        // Hash the name, because it may contain a person's name.
        let record_key = format!("{prefix}{}", hexed(&sha256(series_key(file).concat().as_bytes())[..8]));
        // Save and restore the attempt of a later file, which may be in progress.
        let later = self.attempt.take();
        let unread = self.unread_sheets(file, digest, objects).await;
        self.attempt = later;
        let Some(unread) = unread? else { return Ok(()) };
        let (store, system, now) = (&self.history.store, self.history.system.as_str(), clock::millis());
        let series = SourceObject { system, object: &record_key };
        delete_unread_sheets(store, series, &prefix, now - RETENTION_MS).await.map_err(|error| database_error(&error))?;
        if unread.is_empty() {
            return Ok(());
        }
        save_unread_sheets(store, series, &unread, now).await.map_err(|error| database_error(&error))
    }

    /// Returns the 1-based numbers of the workbook's sheets that have a table but that no source object reads. `objects` holds
    /// each object's options. Returns `None` if the file is gone, or if this advisory check crashed an earlier process.
    async fn unread_sheets(&mut self, file: &str, digest: &str, objects: Vec<toml::Table>) -> Result<Option<Vec<usize>>, Error> {
        let Some(stamp) = self.begin_attempt(file, &format!("{SHEETS}{digest}")).await? else { return Ok(None) };
        if self.has_crashed() {
            return self.clear_attempt().await.map(|()| None);
        }
        if self.reservation.is_none() {
            self.reserve(self.format.memory(stamp.written().0)).await;
        }
        let (folder, name) = (self.folder.clone(), file.to_owned());
        let unread = move || {
            let mut bytes = Vec::new();
            let (mut input, _) = folder.input(&name)?;
            std::io::Read::read_to_end(&mut input, &mut bytes)?;
            // Ignore errors. They were reported when the workbook was read.
            Ok(Some(preview::unread_sheets(&bytes, &objects).unwrap_or_default()))
        };
        self.decode(file, STEP_TIMEOUT, unread).await
    }
}

/// The separator between object name and series hash in `source_columns`. Rows with it hold sheet numbers instead of column
/// names.
pub const SHEETS: &str = "/sheets/";
