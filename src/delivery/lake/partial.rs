//! Cleans up the partial files that a killed process left in a local table. Their names end in `#` and a number, and the
//! library's listings hide them.

use std::{fs, io, path::Path, time::Duration};

/// Deletes the half-written temporary files that a killed process left in the local folder `table`, if they have not been
/// modified for `age`. Returns the number deleted.
pub(super) fn remove(table: &Path, age: Duration) -> io::Result<usize> {
    let mut removed = 0;
    for folder in fs::read_dir(table)?.flatten().filter(|entry| entry.path().is_dir()) {
        for file in fs::read_dir(folder.path())?.flatten().filter(|file| is_partial(&file.file_name().to_string_lossy())) {
            let written = file.metadata().and_then(|found| found.modified()).ok();
            if written.and_then(|at| at.elapsed().ok()).is_some_and(|since| since >= age) {
                // Ignore failures, because another process may be sweeping too.
                removed += usize::from(fs::remove_file(file.path()).is_ok());
            }
        }
    }
    Ok(removed)
}

fn is_partial(name: &str) -> bool {
    name.rsplit_once('#').is_some_and(|(_, number)| number.parse::<u64>().is_ok())
}
