//! Which files of a drop folder are ready: those that fit, and have not changed for the settle time.

use std::{collections::BTreeSet, ffi::OsStr, fs, io, os::unix::ffi::OsStrExt, sync::Arc, time::Duration};

use encoding_rs::GB18030;
use tokio::time::Instant;

use super::{Folder, Look};
use crate::{decode::beside::Seconds, glob::matches};
use base::private;

/// Ready files, and how long to wait for the others.
pub struct Scan {
    /// By name.
    pub ready: Vec<String>,
    pub wait: Option<Duration>,
    /// Files that no object of the system wants.
    pub strays: usize,
}

impl Folder {
    /// Looks at the folder. A file is ready when its stamp has not changed for the settle time between two looks.
    pub fn scan(&mut self) -> io::Result<Scan> {
        private::folder_in(&self.path)?;
        let (names, strays) = self.first_names()?;
        let (mut looked, mut failed) = (Vec::new(), None);
        let ending = self.companion.filter(|_| !names.is_empty());
        let beside = match ending {
            Some(ending) => Seconds::among(self.listing()?, &names, ending),
            None => Vec::new(),
        };
        let seconds = Seconds::of(&beside, ending.unwrap_or_default());
        for name in &names {
            let stamp = match self.stamp(name) {
                Ok(stamp) => stamp,
                // Gone meanwhile, or no regular file.
                Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidInput) => continue,
                Err(error) => {
                    failed = Some(error);
                    continue;
                }
            };
            let second = seconds.find(name).and_then(|second| Some((second.to_owned(), self.stamp(second).ok()?)));
            let before = self.looked.get(name).filter(|before| before.stamp == stamp && before.second == second);
            looked.push((name.clone(), before.map(|before| before.since), stamp, second));
        }
        // The others come first; but a folder that may be listed and not entered is no empty one.
        if let Some(error) = failed.filter(|_| looked.is_empty()) {
            return Err(error);
        }
        // Files that are new settle together, or the order of their names would be lost.
        let now = Instant::now();
        let look = |(name, since, stamp, second)| (name, Look { stamp, second, since: Option::unwrap_or(since, now) });
        self.looked = Arc::new(looked.into_iter().map(look).collect());
        let mut scan = Scan { ready: Vec::new(), wait: None, strays };
        for (name, look) in &*self.looked {
            match self.settle.checked_sub(now.duration_since(look.since)).filter(|left| !left.is_zero()) {
                None => scan.ready.push(name.clone()),
                Some(left) => scan.wait = Some(scan.wait.map_or(left, |wait| wait.min(left))),
            }
        }
        Ok(scan)
    }

    /// All names, one by one: there may be millions.
    fn listing(&self) -> io::Result<impl Iterator<Item = String>> {
        let entries = fs::read_dir(&self.path)?.flatten();
        Ok(entries.filter_map(move |entry| entry.file_name().into_string().map_or_else(|raw| self.rename(&raw), Some)))
    }

    /// The first names that fit, in their order, and the number of strays.
    fn first_names(&self) -> io::Result<(Vec<String>, usize)> {
        let (mut names, mut strays) = (BTreeSet::new(), 0);
        for name in self.listing()? {
            if self.wants(&name) {
                names.insert(name);
                if names.len() > self.scan_limit {
                    names.pop_last();
                }
            } else {
                strays += usize::from(self.is_stray(&name));
            }
        }
        Ok((Vec::from_iter(names), strays))
    }

    /// The files that fit, settled or not.
    pub fn names(&self) -> io::Result<Vec<String>> {
        let names = fs::read_dir(&self.path)?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        Ok(names.filter(|name| self.wants(name) && self.stamp(name).is_ok()).take(self.scan_limit).collect())
    }

    /// Programs on a Chinese Windows send names in GBK: such a file gets its name in UTF-8, once no other has it.
    fn rename(&self, raw: &OsStr) -> Option<String> {
        let name = GB18030.decode_without_bom_handling(raw.as_bytes()).0.into_owned();
        let to = self.inside(&name).ok().filter(|to| finished(&name) && fs::symlink_metadata(to).is_err())?;
        fs::rename(self.path.join(raw), to).ok().map(|()| name)
    }

    pub(super) fn wants(&self, name: &str) -> bool {
        finished(name) && self.globs.iter().any(|glob| matches(glob, name))
    }

    fn is_stray(&self, name: &str) -> bool {
        let Some(others) = &self.others else { return false };
        finished(name) && !others.iter().any(|glob| matches(glob, name)) && self.stamp(name).is_ok()
    }
}

/// Not hidden, and not named as programs name what they are still writing.
pub fn finished(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    !lower.starts_with('.') && ![".tmp", ".part", ".filepart", "~"].iter().any(|end| lower.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_settled_regular_files_are_ready() {
        let folder = tempfile::tempdir().unwrap();
        let put = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        for name in ["b.csv", "a.csv", "c.csv.tmp", ".d.csv", "e.part", "f.txt"] {
            put(name, "x");
        }
        std::os::unix::fs::symlink("/etc/passwd", folder.path().join("link.csv")).unwrap();
        fs::create_dir(folder.path().join("folder.csv")).unwrap();
        let mut drop =
            Folder::new(folder.path().into(), vec!["*.csv".into(), "*.tmp".into(), "*.part".into()], Duration::from_millis(60));
        drop.count_strays(vec!["*.dbf".into()]);
        let first = drop.scan().unwrap();
        assert_eq!(first.strays, 1);
        assert!(first.ready.is_empty() && first.wait.is_some());
        tokio::time::sleep(Duration::from_millis(70)).await;
        put("b.csv", "xx");
        assert_eq!(drop.scan().unwrap().ready, ["a.csv"]);
        tokio::time::sleep(Duration::from_millis(70)).await;
        assert_eq!(drop.scan().unwrap().ready, ["a.csv", "b.csv"]);
        assert!(drop.open("link.csv").is_err() && drop.open("../x").is_err() && drop.open("a.csv").is_ok());
    }

    #[test]
    fn other_files_hide_none_that_fits() {
        let folder = tempfile::tempdir().unwrap();
        for name in (0..40).map(|number| format!("{number}.ok")).chain(["c.csv", "a.csv", "b.csv", "B.OK"].map(str::to_owned)) {
            fs::write(folder.path().join(name), "").unwrap();
        }
        let pairs = Folder::new(folder.path().into(), vec!["*.csv".into()], Duration::ZERO).in_pairs(Some("ok"));
        let mut drop = Folder { scan_limit: 2, ..pairs };
        assert_eq!(drop.scan().unwrap().ready, ["a.csv", "b.csv"]);
        assert_eq!(drop.names().unwrap().len(), 2);
        assert_eq!(drop.first_names().unwrap().0.len(), 2, "no more are kept in memory");
        assert_eq!(["a.csv", "b.csv"].map(|name| drop.second(name).unwrap()), [None, Some("B.OK".to_owned())]);
    }

    #[test]
    fn a_folder_whose_files_cannot_be_looked_at_is_not_empty() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(format!("{}.csv", "a".repeat(240))), "").unwrap();
        // Rights do not keep out root. This path leads to the folder, and is too long with the name of the file.
        let long = format!("{}{}", folder.path().display(), "/.".repeat((4000 - folder.path().as_os_str().len()) / 2));
        assert!(fs::read_dir(&long).is_ok());
        assert!(Folder::new(long.into(), vec!["*.csv".into()], Duration::ZERO).scan().is_err());
    }
}
