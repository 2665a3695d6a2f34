//! Sheets of a workbook that no object reads: a county that begins a second sheet must not do so in vain.

use super::{Error, FileSource, STEP_LIMIT, blocking, unreachable};
use crate::{decode::xlsx::look, glob};
use base::clock;

/// What an object reads of workbooks.
#[derive(Clone)]
pub(super) struct Reading {
    pub globs: Vec<String>,
    pub sheet: Option<toml::Value>,
}

impl FileSource {
    /// Notes beside the columns of the object which sheets of a workbook have a table and no reader.
    pub(super) async fn note_sheets(&mut self, file: &str) -> Result<(), Error> {
        let name = file.to_lowercase();
        let fits = |reading: &&Reading| reading.globs.iter().any(|glob| glob::matches(glob, &name));
        let sheets: Vec<_> = self.workbooks.iter().filter(fits).map(|reading| reading.sheet.clone()).collect();
        if sheets.is_empty() {
            return Ok(());
        }
        let (folder, file) = (self.folder.clone(), file.to_owned());
        let unread = blocking(self.folder.path(), STEP_LIMIT, move || {
            let mut bytes = Vec::new();
            let (mut input, _) = folder.input(&file)?;
            std::io::Read::read_to_end(&mut input, &mut bytes)?;
            // It has been read: what is wrong with it was said then.
            Ok(look::unread(&bytes, &sheets).unwrap_or_default())
        })
        .await?;
        let numbers: Vec<String> = unread.iter().map(ToString::to_string).collect();
        let args = [
            self.seen.system.as_str().into(),
            format!("{}{SHEETS}", self.seen.object).into(),
            serde_json::json!(numbers).to_string().into(),
            clock::millis().into(),
        ];
        let sql = "INSERT INTO source_columns (system, object, columns, at) VALUES ($1, $2, $3, $4) \
                   ON CONFLICT (system, object) DO UPDATE SET columns = excluded.columns, at = excluded.at";
        self.seen.store.write(sql, &args).await.map(drop).map_err(|error| unreachable(&error))
    }
}

/// Behind the name of an object: numbers of sheets stand there, not columns.
pub const SHEETS: &str = "/sheets";
