//! A time-ordered index of the rows that a mock serves. The rows stay in their files, because the demo runs the mocks in the
//! hub's process, where a province's rows would take a fifth of the memory.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    ops::Range,
    path::{Path, PathBuf},
};

#[derive(Debug, Default)]
pub(super) struct RowIndex {
    files: Vec<PathBuf>,
    rows: Vec<RowLocation>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RowLocation {
    /// The row's modification time or serial number.
    time: i64,
    file: usize,
    start: u64,
    length: usize,
}

impl RowIndex {
    /// Adds the rows of the file at `path` to the index. Each row is given as its modification time and its byte range in the
    /// file.
    pub(super) fn add(&mut self, path: &Path, rows: impl IntoIterator<Item = (i64, Range<usize>)>) {
        let file = self.files.len();
        self.files.push(path.to_owned());
        self.rows.extend(rows.into_iter().map(|(time, bytes)| RowLocation {
            time,
            file,
            start: bytes.start as u64,
            length: bytes.len(),
        }));
    }

    /// Sorts the indexed rows by modification time, which `count` and `read` require. Call it after all files have been added.
    pub(super) fn sort(&mut self) {
        self.rows.sort_unstable();
    }

    /// Counts the rows changed after `since`.
    pub(super) fn count(&self, since: i64) -> usize {
        self.after(since).len()
    }

    /// Reads from disk one page of the rows changed after `since`. `wanted` is a range of positions among those rows in time
    /// order, and may extend past the last row.
    pub(super) fn read(&self, since: i64, wanted: Range<usize>) -> io::Result<Vec<String>> {
        let locations: Vec<&RowLocation> = self.after(since).iter().skip(wanted.start).take(wanted.len()).collect();
        let mut rows = Vec::with_capacity(locations.len());
        for run in locations.chunk_by(|one, other| one.file == other.file) {
            let mut file = File::open(&self.files[run[0].file])?;
            for location in run {
                let mut bytes = vec![0; location.length];
                file.seek(SeekFrom::Start(location.start))?;
                file.read_exact(&mut bytes)?;
                rows.push(String::from_utf8(bytes).map_err(io::Error::other)?);
            }
        }
        Ok(rows)
    }

    fn after(&self, since: i64) -> &[RowLocation] {
        &self.rows[self.rows.partition_point(|location| location.time <= since)..]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_several_files_are_read_in_time_order() {
        let (folder, mut index) = (tempfile::tempdir().unwrap(), RowIndex::default());
        for (name, text, rows) in [("a", "三,one", [(3, 0..3), (1, 4..7)]), ("b", "two,四", [(2, 0..3), (4, 4..7)])] {
            std::fs::write(folder.path().join(name), text).unwrap();
            index.add(&folder.path().join(name), rows);
        }
        index.sort();
        assert_eq!(index.read(0, 0..9).unwrap(), ["one", "two", "三", "四"]);
        assert_eq!((index.count(1), index.read(1, 1..2).unwrap()), (3, vec!["三".to_owned()]));
    }
}
