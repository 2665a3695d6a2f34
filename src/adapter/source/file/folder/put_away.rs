//! Where the files of a drop folder go when they are done or refused.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::Folder;
use crate::decode::beside::DIGEST;
use base::{durable, private};

impl Folder {
    /// Moves files with these digests, each behind the one that belongs to it, into the subfolder `to`; under another name if the
    /// name is taken there by other content. Where they are now.
    pub fn put_away(&self, files: &[(String, String)], to: &str) -> io::Result<Vec<PathBuf>> {
        let folder = self.subfolder(to)?;
        let mut moved = Vec::with_capacity(files.len());
        for (name, digest) in files {
            if let Some(second) = self.second(name)? {
                self.move_to(&second, &folder, digest)?;
            }
            moved.push(self.move_to(name, &folder, digest)?);
        }
        durable::flush_folder(&folder)?;
        Ok(moved)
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

    #[test]
    fn a_taken_name_in_the_archive_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let drop = Folder::new(folder.path().into(), vec!["*".into()], Duration::ZERO);
        for digest in ["1111111111111111", "2222222222222222"] {
            fs::write(folder.path().join("a.csv"), digest).unwrap();
            drop.put_away(&[("a.csv".to_owned(), digest.to_owned())], ".done").unwrap();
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
            let moved = drop.put_away(&[(name.clone(), digest.to_owned())], ".quarantine").unwrap();
            assert!(drop.wants(&own_name(&moved[0])));
        }
        assert_eq!(fs::read_dir(folder.path().join(".quarantine")).unwrap().count(), 3);
    }

    #[test]
    fn files_are_put_away_through_a_link_of_the_operator_alone() {
        let (folder, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let drop = Folder::new(folder.path().into(), vec!["*".into()], Duration::ZERO);
        let put_away = |name: &str| {
            fs::write(folder.path().join(name), "").unwrap();
            drop.put_away(&[(name.to_owned(), String::new())], ".done").is_ok()
        };
        std::os::unix::fs::symlink(elsewhere.path(), folder.path().join(".done")).unwrap();
        assert!(put_away("a.csv"));
        // Only root can give a link away.
        if std::os::unix::fs::lchown(folder.path().join(".done"), Some(65_533), None).is_ok() {
            assert!(!put_away("b.csv") && !elsewhere.path().join("b.csv").exists());
        }
    }
}
