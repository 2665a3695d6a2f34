//! The last good version of each partner file. It goes on holding while the file has a fault: without it the records of that time
//! would pass the partner by, and nobody would know.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// A folder with a copy of each partner file as it was last good. Partner files hold no secrets.
pub struct Kept(PathBuf);

impl Kept {
    /// Beside the hub's own data.
    pub fn in_data(data: &Path) -> Self {
        Self(data.join(".partners"))
    }

    /// What the file said when it was last good.
    pub(super) fn text_of(&self, file: &Path) -> Option<String> {
        fs::read_to_string(self.0.join(file.file_name()?)).ok()
    }

    /// Remembers a good file. A hub that cannot write here runs all the same.
    pub(super) fn note(&self, file: &Path, text: &str) {
        if self.text_of(file).as_deref() != Some(text)
            && let Err(error) = self.write(file, text)
        {
            tracing::warn!(error = %error.kind(), "the last good version of a partner file could not be kept");
        }
    }

    /// A file that was taken away has ended its partner: a draft under the same name must not bring those agreements back.
    pub(super) fn forget_all_but(&self, files: &[PathBuf]) {
        for copy in crate::written::tomls(&self.0).unwrap_or_default() {
            if files.iter().all(|file| file.file_name() != copy.file_name()) {
                // Another process may have been quicker.
                let _ = fs::remove_file(copy);
            }
        }
    }

    fn write(&self, file: &Path, text: &str) -> io::Result<()> {
        let Some(name) = file.file_name().and_then(|name| name.to_str()) else { return Ok(()) };
        fs::create_dir_all(&self.0)?;
        // Several processes may start at once.
        let fresh = self.0.join(format!(".{name}.{}", std::process::id()));
        fs::write(&fresh, text)?;
        fs::rename(fresh, self.0.join(name))
    }
}
