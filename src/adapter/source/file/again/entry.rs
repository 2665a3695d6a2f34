//! The files that lie in the archive or the quarantine: under which name they came, and when they were read.

use std::{
    collections::{HashMap, HashSet},
    fs, io,
    os::unix::fs::MetadataExt,
    path::Path,
};

use serde::{Deserialize, Serialize};

use crate::{
    decode::beside::{DIGEST, with_digest},
    glob::matches,
    source::file::{DONE, away::own_name},
};
use base::{durable, private};

/// A file of the archive or the quarantine; the order is that in which they were read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Entry {
    /// When it was read, or else when it was put there.
    pub at: i64,
    pub folder: String,
    pub name: String,
    /// The name under which it came, if `name` has lost its middle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    whole: Option<String>,
}

impl Entry {
    /// The name that it had in the drop folder.
    pub fn own(&self) -> String {
        self.whole.clone().unwrap_or_else(|| own_name(Path::new(&self.name)))
    }
}

/// When the files of one object were read, by name and by the digest that stands behind a name that was taken.
#[derive(Default)]
pub(super) struct Read {
    named: HashMap<String, i64>,
    digests: HashMap<String, i64>,
    /// Names under which several files were read.
    reused: HashSet<String>,
    /// Names that are too long for a digest behind them, by what is left of them then.
    shortened: HashMap<String, String>,
}

impl Read {
    /// Rows of name, digest and time, the oldest first.
    pub fn of(rows: &[store::Row]) -> Self {
        let mut read = Self::default();
        for row in rows {
            read.note(row.str(0), row.str(1), row.int(2));
        }
        read
    }

    fn note(&mut self, name: &str, digest: &str, at: i64) {
        let digest: String = digest.chars().take(DIGEST).collect();
        let beside = durable::with_ending(name, &format!(".{digest}"));
        if !beside.starts_with(name) {
            self.shortened.insert(beside, name.to_owned());
        }
        if self.named.contains_key(name) {
            self.reused.insert(name.to_owned());
        }
        // The first of a name has it for itself.
        self.named.entry(name.to_owned()).or_insert(at);
        self.digests.entry(digest).or_insert(at);
    }

    /// Whether a later file may have taken the name, after the first was removed.
    pub fn is_reused(&self, name: &str) -> bool {
        self.reused.contains(name)
    }

    /// When a content was read.
    pub fn at_digest(&self, digest: &str) -> Option<i64> {
        self.digests.get(digest.get(..DIGEST)?).copied()
    }

    /// When a file was read, as far as its name in the archive tells.
    pub fn at(&self, name: &str) -> Option<i64> {
        match with_digest(name) {
            Some((_, digest)) => self.digests.get(digest).copied(),
            None => self.named.get(name).copied(),
        }
    }
}

/// The files of a folder that fit, each with its time.
pub(super) fn files(inbox: &Path, folder: &str, globs: &[String], known: &Read) -> io::Result<Vec<Entry>> {
    private::no_link_of_others(&inbox.join(folder))?;
    let entries = match fs::read_dir(inbox.join(folder)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    // A listing that fails is no shorter one: the reading would end as if those files had nothing to tell.
    for entry in entries {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        // What leaves the quarantine comes into the drop folder under the name that it has.
        let whole = known.shortened.get(&name).filter(|_| folder == DONE).cloned();
        let own = whole.clone().unwrap_or_else(|| own_name(Path::new(&name)));
        if name.ends_with(".fault.json") || !globs.iter().any(|glob| matches(glob, &own)) {
            continue;
        }
        let metadata = match entry.metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            metadata => metadata?,
        };
        if metadata.is_file() {
            // Moving a file sets the time of its inode.
            let at = known.at(&name).unwrap_or_else(|| metadata.ctime() * 1000 + metadata.ctime_nsec() / 1_000_000);
            found.push(Entry { at, folder: folder.to_owned(), name, whole });
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::file::folder::{Folder, Handled};

    /// The second had lost the day in the middle of its name: `--file` did not find it.
    #[test]
    fn a_file_whose_name_was_shortened_is_known_by_the_whole() {
        let (inbox, globs) = (tempfile::tempdir().unwrap(), vec!["*20170702*.csv".to_owned()]);
        let folder = Folder::new(inbox.path().into(), globs.clone(), std::time::Duration::ZERO);
        let (name, mut known) = (format!("{0}20170702{0}.csv", "a".repeat(120)), Read::default());
        for (digest, at) in [("1".repeat(64), 1), ("2".repeat(64), 2)] {
            fs::write(inbox.path().join(&name), &digest).unwrap();
            known.note(&name, &digest, at);
            let stamp = folder.stamp(&name).unwrap();
            folder.put_away(&[Handled { name: name.clone(), digest, stamp, second: None }], DONE).unwrap();
        }
        let mut found = files(inbox.path(), DONE, &globs, &known).unwrap();
        found.sort();
        assert_eq!(found.iter().map(|entry| (entry.at, entry.own())).collect::<Vec<_>>(), [(1, name.clone()), (2, name)]);
    }
}
