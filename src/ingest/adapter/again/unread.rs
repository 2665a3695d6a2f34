//! [`Unread`]: files that a reading had to pass over. It goes on with the others, and does not end as done.

use serde::{Deserialize, Serialize};

use errors::{Code, Fault};

/// Files that were put away could not be read again.
pub const NOT_READ_AGAIN: Code = Code::new(3589);

/// Files that are named; the rest is counted.
const NAMED: usize = 10;

/// Part of the position, so that it outlasts the process.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Unread {
    names: Vec<String>,
    files: u64,
}

impl Unread {
    /// These, and the file that a batch has passed over, if it has.
    pub fn with(&self, file: Option<&str>) -> Self {
        let names = self.names.iter().map(String::as_str).chain(file).take(NAMED).map(str::to_owned).collect();
        Self { names, files: self.files + u64::from(file.is_some()) }
    }

    /// None if all were read.
    pub fn fault(&self) -> Option<Fault> {
        (self.files > 0).then(|| {
            Fault::new(NOT_READ_AGAIN, format!("{} files could not be read again: `{}`", self.files, self.names.join("`, `")))
                .hint("put readable copies in their place, then `civilhub adapter reread` once more")
        })
    }
}
