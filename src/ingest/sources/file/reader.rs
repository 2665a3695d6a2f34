//! The blocking part of the file source: hashing, opening and resuming files, and reading batches of rows.

use std::io;

use base64::{Engine, engine::general_purpose::STANDARD};

use super::{
    FILE_CHANGED, NextFile, OpenFile,
    folder::{DropFolder, FileStamp, stamp_and_digest},
    state::{FilePosition, FileStage},
};
use crate::{BATCH_BYTES, BadRow, Batch};
use errors::Fault;
use formats::{Format, RowReader, resource_exhaustion};
use mapping::Row;
use model::event::version;

/// Verifies a whole file and opens it at its first row, or returns it as rejected with its errors. Returns `NextFile::Nothing`
/// if its metadata no longer matches `stamp`.
pub(super) fn verify(folder: &DropFolder, format: &dyn Format, state: FilePosition, stamp: FileStamp) -> io::Result<NextFile> {
    let (mut file, opened) = folder.input(&state.file)?;
    if opened != stamp {
        return Ok(NextFile::Nothing);
    }
    let (second_handle, _) = folder.input(&state.file)?;
    let disk = second_handle.disk();
    let verified = format.verify(&mut file).and_then(|records| Ok((records, format.rows(Box::new(second_handle))?)));
    file.disk().check()?;
    disk.check()?;
    match verified {
        Ok((records, rows)) => Ok(NextFile::Open(OpenFile { state: FilePosition { records, ..state }, stamp, rows, disk })),
        Err(faults) => {
            resource_exhaustion::fail_if_exhausted(&faults)?;
            Ok(NextFile::Rejected(FilePosition { stage: FileStage::Refused, faults, ..state }))
        }
    }
}

/// Reopens the file of `state` and skips the rows that were already published. Fails with `InvalidData` if its content has
/// changed.
pub fn resume(folder: &DropFolder, format: &dyn Format, state: FilePosition) -> io::Result<OpenFile> {
    let (stamp, digest) = stamp_and_digest(folder, &state.file)?;
    if digest != state.content() {
        return Err(io::Error::from(io::ErrorKind::InvalidData));
    }
    let (file, _) = folder.input(&state.file)?;
    let disk = file.disk();
    let mut rows = format.rows(Box::new(file)).or_else(|faults| {
        resource_exhaustion::fail_if_exhausted(&faults)?;
        disk.check()?;
        Err(io::Error::from(io::ErrorKind::InvalidData))
    })?;
    let (mut previous, mut last) = ((0, 0), (0, 0));
    while last < (state.member, state.row) {
        let number = match rows.next() {
            Some(Ok(row)) => row.number,
            Some(Err(bad)) => resource_exhaustion::fail_if_exhausted(&bad.faults).map(|()| bad.number)?,
            None => break,
        };
        (previous, last) = (last, (member(&*rows), number));
    }
    if last > (state.member, state.row) {
        // Another version or adapter counted a row that is now skipped. The row after it was never published, so step back.
        drop(rows);
        return resume(folder, format, FilePosition { member: previous.0, row: previous.1, ..state });
    }
    Ok(OpenFile { state, stamp, rows, disk })
}

fn member(rows: &dyn RowReader) -> u32 {
    rows.member().map_or(0, |(number, _)| number)
}

/// Appends rows of the open file to `batch`, at least one, until it has `max` rows or 16 MiB. `object` names the source object.
/// Returns the batch, and the open file unless it has ended or changed.
pub fn fill(
    folder: &DropFolder,
    object: &str,
    mut open: OpenFile,
    mut batch: Batch,
    max: usize,
) -> io::Result<(Batch, Option<OpenFile>)> {
    if formats::sidecar::unless_gone(folder.stamp(&open.state.file))? != Some(open.stamp) {
        // A file that was only being appended to a shared batch has no published rows yet, so it can simply settle again.
        return Ok((if open.state.behind.is_empty() { changed_file_batch(object, open.state) } else { batch }, None));
    }
    batch.more = true;
    let rows = batch.rows.iter().map(|row| row.data.weight());
    let mut bytes: usize = rows.chain(batch.bad.iter().map(|bad| bad.raw.len())).sum();
    loop {
        let next = open.rows.next();
        open.disk.check()?;
        match next {
            Some(Ok(decoded)) => {
                open.state.advance(member(&*open.rows), decoded.number);
                let order = open.state.read_order();
                version::resume_after(order.position);
                batch.order.push(order);
                bytes += decoded.data.weight();
                batch.rows.push(row(object, &open, decoded));
            }
            Some(Err(bad)) => {
                // Archive members are opened while reading, so resources may run out here.
                resource_exhaustion::fail_if_exhausted(&bad.faults)?;
                open.state.advance(member(&*open.rows), bad.number);
                bytes += bad.raw.len();
                batch.bad.push(bad_row(object, &open, bad));
            }
            None => {
                open.state.stage = FileStage::Read;
                batch.skipped_rows += open.rows.skipped_rows();
                batch.seem_renamed += u64::from(open.rows.seems_renamed());
                batch.next = open.state.position();
                return Ok((batch, None));
            }
        }
        if batch.rows.len() + batch.bad.len() >= max || bytes >= BATCH_BYTES {
            batch.next = open.state.position();
            return Ok((batch, Some(open)));
        }
    }
}

/// Returns the file name to show in errors. For a ZIP archive it includes the current file inside it, as in
/// `data.zip/list.csv`.
fn location(open: &OpenFile) -> String {
    open.rows.member().map_or_else(|| open.state.file.clone(), |(_, name)| format!("{}/{name}", open.state.file))
}

fn row(object: &str, open: &OpenFile, decoded: formats::DecodedRow) -> Row {
    Row {
        object: object.to_owned(),
        origin: open.state.origin(),
        file: location(open),
        number: decoded.number,
        data: decoded.data,
        meta: decoded.meta,
    }
}

fn bad_row(object: &str, open: &OpenFile, bad: formats::BadRow) -> BadRow {
    BadRow {
        object: object.to_owned(),
        origin: open.state.origin(),
        faults: bad.faults.into_iter().map(|fault| fault.in_file(location(open))).collect(),
        raw: STANDARD.encode(bad.raw),
    }
}

/// Builds the batch for a file of the source object `object` that is rejected whole: one bad row with the file's errors. The
/// content stays in the quarantined file.
pub fn rejected_file_batch(object: &str, mut state: FilePosition) -> Batch {
    state.faults = state.faults.into_iter().map(|fault| fault.in_file(&state.file)).collect();
    let bad = BadRow {
        object: object.to_owned(),
        origin: FilePosition { member: 0, row: 0, ..state.clone() }.origin(),
        faults: state.faults.clone(),
        raw: String::new(),
    };
    Batch { bad: vec![bad], next: state.position(), more: true, ..Batch::default() }
}

/// Builds the batch for a file that disappeared or changed before its end: one bad row. A later file of that name is treated
/// as new.
pub fn changed_file_batch(object: &str, state: FilePosition) -> Batch {
    let fault = Fault::new(FILE_CHANGED, "the file was changed or removed while it was being read")
        .in_file(&state.file)
        .at_row(state.row)
        .hint(
            "the rows up to here were ingested. Upload under a temporary name and then rename, and let the hub archive the file",
        );
    let origin = FilePosition { member: 0, row: 0, ..state.clone() }.origin();
    let bad = BadRow { object: object.to_owned(), origin, faults: vec![fault], raw: String::new() };
    let next = FilePosition { stage: FileStage::Gone, ..state }.position();
    Batch { bad: vec![bad], next, more: true, ..Batch::default() }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use formats::Input;

    /// A format that fails with this OS error number.
    struct Failing(i32);

    impl Format for Failing {
        fn verify(&self, _: &mut dyn Input) -> Result<u64, Vec<Fault>> {
            Err(vec![formats::read_failed_error(&io::Error::from_raw_os_error(self.0))])
        }

        fn rows(&self, _: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
            Err(vec![formats::read_failed_error(&io::Error::from_raw_os_error(self.0))])
        }
    }

    /// A format that opens, and reports resource exhaustion at its first row.
    struct ExhaustedAtFirstRow;

    impl Format for ExhaustedAtFirstRow {
        fn verify(&self, _: &mut dyn Input) -> Result<u64, Vec<Fault>> {
            Ok(1)
        }

        fn rows(&self, _: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
            Ok(Box::new(Self))
        }
    }

    impl RowReader for ExhaustedAtFirstRow {
        fn next(&mut self) -> Option<Result<formats::DecodedRow, formats::BadRow>> {
            Some(Err(formats::BadRow::new(1, vec![resource_exhaustion::exhaustion_error()], &[])))
        }
    }

    /// A format that treats a failed read as the end of the file.
    struct SwallowsErrors;
    struct SwallowingReader(Box<dyn Input>);

    impl Format for SwallowsErrors {
        fn verify(&self, _: &mut dyn Input) -> Result<u64, Vec<Fault>> {
            Ok(1)
        }

        fn rows(&self, input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
            Ok(Box::new(SwallowingReader(input)))
        }
    }

    impl RowReader for SwallowingReader {
        fn next(&mut self) -> Option<Result<formats::DecodedRow, formats::BadRow>> {
            assert!(io::copy(&mut self.0, &mut io::sink()).is_err());
            None
        }
    }

    /// A failed read must neither quarantine a good file nor archive it with rows unread.
    #[test]
    fn disk_failure_does_not_reject_or_finish_a_file() {
        // A regular file whose first byte cannot be read.
        let folder = DropFolder::new("/proc/self".into(), vec!["*".into()], Duration::ZERO);
        let (_held, stamp) = folder.open("mem").unwrap();
        assert!(formats::sidecar::is_disk_failure(&stamp_and_digest(&folder, "mem").unwrap_err()));
        assert!(!formats::sidecar::is_disk_failure(&stamp_and_digest(&folder, "gone").unwrap_err()));
        let state = FilePosition::at_start("mem".into(), String::new(), &stamp);
        let format = formats::open("ndjson", &toml::Table::new()).unwrap();
        assert!(verify(&folder, &*format, state.clone(), stamp).is_err());
        let Ok(NextFile::Open(open)) = verify(&folder, &SwallowsErrors, state, stamp) else { panic!("nothing was read yet") };
        assert!(fill(&folder, "A", open, Batch::default(), 1).is_err());
    }

    /// A position of format 1 may point at a repeated header or a total, which the reader skips.
    #[test]
    fn resume_continues_after_a_line_that_is_now_skipped() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a.csv"), "A,B\n1,2\n\n3,4\n5,6\n").unwrap();
        let folder = DropFolder::new(dir.path().into(), vec!["*".into()], Duration::ZERO);
        let (stamp, content) = stamp_and_digest(&folder, "a.csv").unwrap();
        let state = FilePosition::at_start("a.csv".into(), content, &stamp);
        let format = formats::open("csv", &toml::Table::new()).unwrap();
        for (row, rest) in [(1, vec![2, 4, 5]), (2, vec![4, 5]), (3, vec![4, 5]), (4, vec![5])] {
            let open = resume(&folder, &*format, FilePosition { row, ..state.clone() }).unwrap();
            let (batch, _) = fill(&folder, "A", open, Batch::default(), 10).unwrap();
            assert_eq!(batch.rows.iter().map(|row| row.number).collect::<Vec<_>>(), rest, "after row {row}");
        }
    }

    /// A good file must not be quarantined or treated as changed because too many files are open.
    #[test]
    fn resource_exhaustion_does_not_reject_a_file() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a.csv"), "x").unwrap();
        let folder = DropFolder::new(dir.path().into(), vec!["*".into()], Duration::ZERO);
        let (stamp, content) = stamp_and_digest(&folder, "a.csv").unwrap();
        let state = FilePosition::at_start("a.csv".into(), content, &stamp);
        let (too_many, denied) = (Failing(24), Failing(13));
        let error = verify(&folder, &too_many, state.clone(), stamp).err().unwrap();
        assert_eq!(resource_exhaustion::as_exhaustion_error(&error).unwrap().code, resource_exhaustion::RESOURCES_EXHAUSTED);
        assert!(resource_exhaustion::ok_unless_exhausted(resume(&folder, &too_many, state.clone())).is_err());
        let open = resume(&folder, &ExhaustedAtFirstRow, state.clone()).unwrap();
        assert!(fill(&folder, "A", open, Batch::default(), 1).is_err());
        assert!(
            resource_exhaustion::ok_unless_exhausted(resume(
                &folder,
                &ExhaustedAtFirstRow,
                FilePosition { row: 1, ..state.clone() }
            ))
            .is_err()
        );
        let try_again = Failing(11);
        assert!(
            matches!(verify(&folder, &try_again, state.clone(), stamp), Ok(NextFile::Rejected(_))),
            "EAGAIN must not block other files"
        );
        assert!(matches!(verify(&folder, &denied, state.clone(), stamp), Ok(NextFile::Rejected(_))));
        assert!(matches!(resource_exhaustion::ok_unless_exhausted(resume(&folder, &denied, state)), Ok(None)));
    }
}
