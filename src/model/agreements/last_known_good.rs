//! Keeps the last known good version of each partner file, which stays in force while the file is invalid. Otherwise the
//! partner would silently miss the records of that period.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::partner::Partner;

/// A directory with the last valid copy of each partner file. Partner files contain no secrets.
pub struct LastKnownGood(PathBuf);

impl LastKnownGood {
    /// Creates the store of last valid partner files, in `.partners` under the hub's data directory `data`.
    pub fn in_data(data: &Path) -> Self {
        Self(data.join(".partners"))
    }

    /// The folder that holds the copies.
    pub fn folder(&self) -> &Path {
        &self.0
    }

    /// Returns the last valid content of a partner file, if a copy exists.
    pub(super) fn text_of(&self, file: &Path) -> Option<String> {
        fs::read_to_string(self.0.join(file.file_name()?)).ok()
    }

    /// Saves `text` as the last valid version of the partner file `file`. A write failure is only logged.
    pub(super) fn save_copy(&self, file: &Path, text: &str) {
        if self.text_of(file).as_deref() != Some(text)
            && let Err(error) = self.write(file, text)
        {
            tracing::warn!(error = %error.kind(), "cannot save the last valid version of a partner file");
        }
    }

    /// Deletes the saved copy of a removed partner's file, so that an invalid draft with the same name cannot revive its
    /// agreements.
    pub fn forget(&self, partner: &Partner) {
        self.forget_if(|copy| copy.file_name() == partner.file.0.file_name());
    }

    /// Deletes the saved copies of all partner files that are not in `files`. The copies of `running` partners stay, because
    /// their files may be back in a moment.
    pub(super) fn forget_all_but(&self, files: &[PathBuf], running: &[Partner]) {
        let retained = || files.iter().chain(running.iter().map(|partner| &partner.file.0));
        self.forget_if(|copy| retained().all(|file| file.file_name() != copy.file_name()));
    }

    fn forget_if(&self, is_obsolete: impl Fn(&Path) -> bool) {
        for copy in files::text_file::tomls(&self.0).unwrap_or_default() {
            if is_obsolete(&copy) {
                // Another process may have deleted it already.
                let _ = fs::remove_file(copy);
            }
        }
    }

    fn write(&self, file: &Path, text: &str) -> io::Result<()> {
        let Some(name) = file.file_name().and_then(|name| name.to_str()) else { return Ok(()) };
        fs::create_dir_all(&self.0)?;
        // Several processes may start at once.
        let temp_path = self.0.join(format!(".{name}.{}", std::process::id()));
        fs::write(&temp_path, text)?;
        fs::rename(temp_path, self.0.join(name))
    }
}
