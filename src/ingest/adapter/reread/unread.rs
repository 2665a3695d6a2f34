//! [`Unread`] tracks the files that a reread had to skip. The reread continues with the others, but does not end as `done`.

use serde::{Deserialize, Serialize};

use errors::{Code, Fault};

/// Archived files could not be reread.
pub const FILES_SKIPPED: Code = Code::new(3589);

/// How many file names are listed. The rest are only counted.
const MAX_NAMES: usize = 10;

/// Stored in the position, so that it survives a restart.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Unread {
    names: Vec<String>,
    files: u64,
}

impl Unread {
    /// Returns a copy of this list of skipped files with `file` added. `None` adds nothing.
    pub fn with(&self, file: Option<&str>) -> Self {
        let names = self.names.iter().map(String::as_str).chain(file).take(MAX_NAMES).map(str::to_owned).collect();
        Self { names, files: self.files + u64::from(file.is_some()) }
    }

    /// Returns the error that names the files that the reread skipped, or `None` if all files were read.
    pub fn fault(&self) -> Option<Fault> {
        (self.files > 0).then(|| {
            Fault::new(FILES_SKIPPED, format!("{} files could not be reread: `{}`", self.files, self.names.join("`, `")))
                .hint("replace them with readable copies, then run `civilhub adapter reread` again")
        })
    }
}
