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
    /// The file that belongs to it, if there was one.
    pub second: Option<Written>,
}

impl Folder {
    /// Moves files, each behind the one that belongs to it, into the subfolder `to`; under another name if the name is taken
    /// there by other content. What a sender has put in the place of one stays, with the other of its pair.
    /// Where they are now, and as what.
    pub fn put_away(&self, files: &[Handled], to: &str) -> io::Result<Vec<(PathBuf, Written)>> {
        let folder = self.subfolder(to)?;
        let mut moved = Vec::with_capacity(files.len());
        for file in files {
            if let Some(pair) = self.unchanged(file)? {
                moved.extend(self.move_checked(&pair, &file.digest, &folder)?.map(|path| (path, file.stamp.written())));
            }
        }
        durable::flush_folder(&folder)?;
        Ok(moved)
    }

    /// What is to be moved, in its order and as it was read; nothing if one of them is another now.
    fn unchanged(&self, file: &Handled) -> io::Result<Option<Vec<(String, Written)>>> {
        let mut pair = Vec::new();
        if let Some(name) = self.second(&file.name)? {
            match self.stamp(&name).map(|stamp| stamp.written()) {
                Ok(now) if file.second.is_none_or(|read| read == now) => pair.push((name, now)),
                Ok(_) => return Ok(None),
                // A try that broke off has moved it.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        pair.push((file.name.clone(), file.stamp.written()));
        Ok((self.stamp(&file.name)?.written() == file.stamp.written()).then_some(pair))
    }

    /// A move takes whatever has the name when a share comes to it, which may be long after the hub has ceased to wait. So the
    /// thread that moved looks at what it got, and gives back what nobody has read.
    fn move_checked(&self, pair: &[(String, Written)], digest: &str, folder: &Path) -> io::Result<Option<PathBuf>> {
        let (mut moved, mut is_read) = (Vec::new(), true);
        for (name, read) in pair {
            let there = self.move_to(name, folder, digest)?;
            is_read &= written(&fs::symlink_metadata(&there)?) == *read;
            moved.push((there, self.inside(name)?));
        }
        if is_read {
            return Ok(moved.pop().map(|(there, _)| there));
        }
        // Where yet another has come, the sender has replaced this one too.
        for (there, home) in &moved {
            durable::rename_if_free(there, home)?;
        }
        Ok(None)
    }

    fn move_to(&self, name: &str, folder: &Path, digest: &str) -> io::Result<PathBuf> {
        let mut target = folder.join(name);
        if durable::is_taken(&target)? {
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
        let second = drop.second(name).unwrap().map(|second| drop.stamp(&second).unwrap().written());
        Handled { name: name.to_owned(), digest: digest.to_owned(), stamp: drop.stamp(name).unwrap(), second }
    }

    /// It lay in the archive unread, and the books had no gap.
    #[test]
    fn a_file_that_took_the_place_of_one_that_was_read_is_not_put_away() {
        for newer in [["newer", "newer"], ["newer", "old"], ["old", "newer"]] {
            let folder = tempfile::tempdir().unwrap();
            let drop = Folder::new(folder.path().into(), vec!["*.dbf".into()], Duration::ZERO).in_pairs(Some("fpt"));
            let files = ["a.dbf", "a.fpt"].map(|name| folder.path().join(name));
            let waiting = || files.each_ref().map(|file| fs::read_to_string(file).unwrap());
            for file in &files {
                fs::write(file, "old").unwrap();
            }
            let read = [handled(&drop, "a.dbf", "1111111111111111")];
            let pair = drop.unchanged(&read[0]).unwrap().unwrap();
            for (file, text) in files.iter().zip(newer).filter(|(_, text)| *text != "old") {
                fs::write(file, text).unwrap();
            }
            assert!(drop.put_away(&read, ".done").unwrap().is_empty());
            assert_eq!(waiting(), newer, "it came before the last look");
            assert_eq!(drop.move_checked(&pair, &read[0].digest, &folder.path().join(".done")).unwrap(), None);
            assert_eq!(waiting(), newer, "it came between the last look and the move");
            assert_eq!(fs::read_dir(folder.path().join(".done")).unwrap().count(), 0);
        }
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
