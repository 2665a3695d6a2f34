//! Where the files of a drop folder go when they are done or refused.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::{Folder, Stamp, Written, written};
use crate::decode::beside::DIGEST;
use base::{durable, private};

/// A file as it was when it was read or refused.
pub struct Handled {
    pub name: String,
    pub digest: String,
    pub stamp: Stamp,
}

impl Folder {
    /// Moves files, each behind the one that belongs to it, into the subfolder `to`; under another name if the name is taken
    /// there by other content. What a sender has put in the place of one stays. Where they are now, and as what.
    pub fn put_away(&self, files: &[Handled], to: &str) -> io::Result<Vec<(PathBuf, Written)>> {
        let folder = self.subfolder(to)?;
        let mut moved = Vec::with_capacity(files.len());
        for file in files {
            if self.stamp(&file.name)?.written() == file.stamp.written() {
                moved.extend(self.move_checked(file, &folder)?.map(|path| (path, file.stamp.written())));
            }
        }
        durable::flush_folder(&folder)?;
        Ok(moved)
    }

    /// A move takes whatever has the name when a share comes to it, which may be long after the hub has ceased to wait. So the
    /// thread that moved looks at what it got, and gives back what nobody has read.
    fn move_checked(&self, file: &Handled, folder: &Path) -> io::Result<Option<PathBuf>> {
        let mut moved = Vec::new();
        for name in self.second(&file.name)?.iter().chain([&file.name]) {
            moved.push((self.move_to(name, folder, &file.digest)?, self.inside(name)?));
        }
        if let Some((there, _)) = moved.last()
            && written(&fs::symlink_metadata(there)?) == file.stamp.written()
        {
            return Ok(Some(there.clone()));
        }
        // Where yet another has come, the sender has replaced this one too.
        for (there, home) in &moved {
            durable::rename_if_free(there, home)?;
        }
        Ok(None)
    }

    fn move_to(&self, name: &str, folder: &Path, digest: &str) -> io::Result<PathBuf> {
        let mut target = folder.join(name);
        if fs::symlink_metadata(&target).is_ok() {
            target = folder.join(durable::with_ending(name, &format!(".{}", &digest[..DIGEST.min(digest.len())])));
        }
        fs::rename(self.inside(name)?, &target)?;
        Ok(target)
    }

    /// Writes the faults of a file into the subfolder `to`, where who handed it in can read them.
    pub fn note(&self, to: &str, name: &str, text: &str) -> io::Result<()> {
        durable::write(&self.subfolder(to)?, &faults_of(name), text.as_bytes())
    }

    fn subfolder(&self, name: &str) -> io::Result<PathBuf> {
        let folder = self.path.join(name);
        private::no_link_of_others(&folder)?;
        private::folder_in(&folder)?;
        Ok(folder)
    }
}

/// The name of the file that says why this one was refused.
pub fn faults_of(name: &str) -> String {
    durable::with_ending(name, ".fault.json")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::source::file::away::own_name;

    fn handled(drop: &Folder, name: &str, digest: &str) -> Handled {
        Handled { name: name.to_owned(), digest: digest.to_owned(), stamp: drop.stamp(name).unwrap() }
    }

    /// It lay in the archive unread, and the books had no gap.
    #[test]
    fn a_file_that_took_the_place_of_one_that_was_read_is_not_put_away() {
        let folder = tempfile::tempdir().unwrap();
        let drop = Folder::new(folder.path().into(), vec!["*.dbf".into()], Duration::ZERO).in_pairs(Some("fpt"));
        let hand_in = |text: &str| ["a.dbf", "a.fpt"].map(|name| fs::write(folder.path().join(name), text).unwrap());
        let waiting = || ["a.dbf", "a.fpt"].map(|name| fs::read_to_string(folder.path().join(name)).unwrap());
        hand_in("old");
        let read = [handled(&drop, "a.dbf", "1111111111111111")];
        hand_in("newer");
        assert!(drop.put_away(&read, ".done").unwrap().is_empty());
        assert_eq!(waiting(), ["newer"; 2], "it came before the last look");
        assert_eq!(drop.move_checked(&read[0], &folder.path().join(".done")).unwrap(), None);
        assert_eq!(waiting(), ["newer"; 2], "it came between the last look and the move");
        assert_eq!(fs::read_dir(folder.path().join(".done")).unwrap().count(), 0);
    }

    #[test]
    fn a_taken_name_in_the_archive_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let drop = Folder::new(folder.path().into(), vec!["*".into()], Duration::ZERO);
        for digest in ["1111111111111111", "2222222222222222"] {
            fs::write(folder.path().join("a.csv"), digest).unwrap();
            drop.put_away(&[handled(&drop, "a.csv", digest)], ".done").unwrap();
        }
        assert_eq!(fs::read_to_string(folder.path().join(".done/a.csv")).unwrap(), "1111111111111111");
        assert!(folder.path().join(".done/a.csv.2222222222222222").exists());
    }

    /// Such a file could not be put away, and none behind it was read.
    #[test]
    fn a_name_of_the_greatest_length_is_refused_twice() {
        let folder = tempfile::tempdir().unwrap();
        let drop = Folder::new(folder.path().into(), vec!["TK*.csv".into()], Duration::ZERO);
        let name = format!("TK{}.csv", "名".repeat(83));
        for digest in ["1111111111111111", "2222222222222222"] {
            fs::write(folder.path().join(&name), digest).unwrap();
            drop.note(".quarantine", &name, "[]").unwrap();
            let moved = drop.put_away(&[handled(&drop, &name, digest)], ".quarantine").unwrap();
            assert!(drop.wants(&own_name(&moved[0].0)));
        }
        assert_eq!(fs::read_dir(folder.path().join(".quarantine")).unwrap().count(), 3);
    }

    #[test]
    fn files_are_put_away_through_a_link_of_the_operator_alone() {
        let (folder, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let drop = Folder::new(folder.path().into(), vec!["*".into()], Duration::ZERO);
        let put_away = |name: &str| {
            fs::write(folder.path().join(name), "").unwrap();
            drop.put_away(&[handled(&drop, name, "")], ".done").is_ok()
        };
        std::os::unix::fs::symlink(elsewhere.path(), folder.path().join(".done")).unwrap();
        assert!(put_away("a.csv"));
        // Only root can give a link away.
        if std::os::unix::fs::lchown(folder.path().join(".done"), Some(65_533), None).is_ok() {
            assert!(!put_away("b.csv") && !elsewhere.path().join("b.csv").exists());
        }
    }
}
