//! Loads the history of a file whose content was read before, builds the [`DuplicateCase`] for duplicate detection, and records the
//! decision.

use std::cmp::Ordering;

use super::{
    duplicate_content::{DuplicateCase, DuplicateVerdict, NamedFile},
    folder::content_of,
    name,
    state::{FileHistory, FilePosition, FileRecord},
};
use db::Error;
use model::clock;

/// The result of duplicate detection for one file and object.
#[derive(Debug, Clone, Copy)]
pub(super) struct DuplicateCheck {
    pub verdict: DuplicateVerdict,
    /// The repeat count under which the file is or would be read, 0 for the first delivery.
    pub repeat: u32,
}

fn intended_marker(digest: &str) -> String {
    format!("meant: {digest}")
}

impl FileRecord {
    /// Returns the latest file name under which this content arrived: the name that it was read under, or that of a later
    /// duplicate.
    fn name(&self) -> &str {
        if self.is_before(&self.file, &self.repeated) { &self.repeated } else { &self.file }
    }

    /// Returns whether the date in the file name `later` is after the date in `earlier`, and `later` is in this file's series
    /// (the same export on different dates). Returns `false` if either name has no date.
    fn is_before(&self, earlier: &str, later: &str) -> bool {
        name::compare_dates(later, earlier) == Some(Ordering::Greater) && name::is_same_series(later, &self.file)
    }

    /// Returns whether this file counts as newer than `other`. Either condition is enough: it was read later, or the date in
    /// its name is later but not after `today`. Files read in one batch share a timestamp and are ordered by name.
    fn follows(&self, other: &Self, today: &str) -> bool {
        let days = name::date_in_name(self.name()).zip(name::date_in_name(&other.file));
        (self.at, &self.file) > (other.at, &other.file) || days.is_some_and(|(day, other)| day > other && day.as_str() <= today)
    }
}

impl FileHistory {
    /// Returns the history entry of the earlier file that `file` may duplicate, or `None` if there is none.
    ///
    /// The entry must have the same `digest`, which also covers the date and division in the name if the mapping script reads
    /// file names. For a full export, a recent file of its series with the same content matches too.
    pub(super) async fn previous_read(&self, file: &str, digest: &str) -> Result<Option<FileRecord>, Error> {
        let (recorded, content) = (self.find_record(digest).await?, content_of(digest));
        if recorded.is_some() || digest == content || !self.named(&self.object, file).is_full {
            return Ok(recorded);
        }
        let latest = self.latest(&self.object).await?;
        Ok(latest.into_iter().find(|record| content_of(&record.digest) == content && name::is_same_series(file, &record.file)))
    }

    /// Decides whether a file in the drop folder must be read or is a duplicate. Also returns its repeat count, which numbers
    /// the reads of the same digest from 0. `before` names the files that are read ahead of it but are not in the file history
    /// yet.
    pub(super) async fn check_duplicate(&self, file: &str, digest: &str, before: &[String]) -> Result<DuplicateCheck, Error> {
        let Some(last) = self.previous_read(file, digest).await? else {
            return Ok(DuplicateCheck { verdict: DuplicateVerdict::Change, repeat: 0 });
        };
        let is_replacing = self.last_of_name(file).await?.is_some_and(|other| content_of(&other) != content_of(digest));
        let case = DuplicateCase { is_replacing, ..self.build_case(file, digest, &last, before).await? };
        let repeat = if case.is_renamed { 0 } else { last.repeats.saturating_add(1) };
        let verdict = case.verdict();
        let is_intended =
            verdict == DuplicateVerdict::Ambiguous && self.repeat_count(&intended_marker(digest)).await? >= Some(repeat);
        Ok(DuplicateCheck { verdict: if is_intended { DuplicateVerdict::Change } else { verdict }, repeat })
    }

    /// Collects the inputs for duplicate detection: the file, the `last` read of its content, and the other files read before
    /// and since. `before` names files that are read ahead of it but are not in the file history yet.
    pub(super) async fn build_case(
        &self,
        file: &str,
        digest: &str,
        last: &FileRecord,
        before: &[String],
    ) -> Result<DuplicateCase, Error> {
        let mut case = DuplicateCase {
            file: self.named(&self.object, file),
            last: last.file.clone(),
            is_renamed: last.digest != digest,
            has_deltas: self.loads.iter().any(|(_, loads)| loads.has_deltas()),
            today: clock::today_in_digits(),
            ..DuplicateCase::default()
        };
        // Other files are irrelevant if the name is the same too, or if the file has no rows and deletes nothing.
        if file == last.file || (last.records == 0 && !case.file.is_full) {
            return Ok(case);
        }
        let mut objects: Vec<&str> = self.loads.iter().map(|(object, _)| object.as_str()).collect();
        if objects.is_empty() {
            objects.push(&self.object);
        }
        for object in objects {
            let latest = self.latest(object).await?;
            for other in latest.iter().filter(|other| content_of(&other.digest) != content_of(digest)) {
                let files = if other.follows(last, &case.today) { &mut case.since } else { &mut case.earlier };
                files.push(self.named(object, other.name()));
            }
        }
        case.since.extend(before.iter().filter(|other| *other != file).map(|other| self.named(&self.object, other)));
        Ok(case)
    }

    fn named(&self, object: &str, file: &str) -> NamedFile {
        let is_full = self.loads.iter().any(|(name, loads)| name == object && loads.is_full(file));
        NamedFile { name: file.to_owned(), is_full }
    }

    /// Stores the name of the duplicate `file` in the history entry of the same `content` hash, to show that the data was still
    /// unchanged on that date. `file` must be in the same series, and its date must be after the stored name's and not in the
    /// future. Otherwise does nothing.
    pub(super) async fn record_repeat(&self, file: &str, content: &str) -> Result<(), Error> {
        let digest = self.digest(file, content).await?;
        let Some(last) = self.previous_read(file, &digest).await? else { return Ok(()) };
        if last.records > 0
            && last.is_before(last.name(), file)
            && name::date_in_name(file).is_some_and(|day| day <= clock::today_in_digits())
        {
            self.set_repeated_name(&last.digest, file).await?;
        }
        Ok(())
    }

    /// Stores in the file history that an operator has declared an ambiguous duplicate to be new data, so that it is read. The
    /// entry uses a synthetic digest and applies to one delivery. Does nothing if the file is not ambiguous.
    pub(super) async fn mark_as_intended(&self, file: &str, state: &FilePosition) -> Result<(), Error> {
        let digest = self.digest(file, state.content()).await?;
        let DuplicateCheck { verdict: DuplicateVerdict::Ambiguous, repeat: turn } =
            self.check_duplicate(file, &digest, &[]).await?
        else {
            return Ok(());
        };
        self.add(&[FilePosition { file: String::new(), digest: intended_marker(&digest), turn, ..state.clone() }]).await
    }
}
