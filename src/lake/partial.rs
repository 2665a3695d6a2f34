//! Files that a process was writing to a folder when it was killed. Their names end in `#` and a number, and no listing of the
//! library shows them.

use std::{fs, io, path::Path, time::Duration};

/// Removes those of a table that have not been written to for so long; how many.
pub(super) fn remove(table: &Path, age: Duration) -> io::Result<usize> {
    let mut removed = 0;
    for folder in fs::read_dir(table)?.flatten().filter(|entry| entry.path().is_dir()) {
        for file in fs::read_dir(folder.path())?.flatten().filter(|file| is_partial(&file.file_name().to_string_lossy())) {
            let written = file.metadata().and_then(|found| found.modified()).ok();
            if written.and_then(|at| at.elapsed().ok()).is_some_and(|since| since >= age) {
                // Another process sweeps too.
                removed += usize::from(fs::remove_file(file.path()).is_ok());
            }
        }
    }
    Ok(removed)
}

fn is_partial(name: &str) -> bool {
    name.rsplit_once('#').is_some_and(|(_, number)| number.parse::<u64>().is_ok())
}
