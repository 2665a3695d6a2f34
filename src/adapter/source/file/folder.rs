//! The drop folder of one system: which files are ready, and where they go when they are done.
//!
//! Anyone who may write into the folder may put links there: only regular files directly in it are opened, and what was
//! opened is compared with what was looked at.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs::{self, File, Metadata},
    io::{self, Read},
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use encoding_rs::GB18030;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use base::{durable, private};

use crate::{
    decode::beside::{DIGEST, InFolder, Seconds, companion},
    glob::matches,
};

/// Files that fit and are looked at in one scan, the first by name; the rest waits until those are put away.
const SCAN_LIMIT: usize = 50_000;

/// What changes when a file is written, replaced or renamed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    device: u64,
    inode: u64,
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl Stamp {
    fn of(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.size(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }

    /// For the position.
    pub fn text(&self) -> String {
        let Self { device, inode, size, modified, changed } = self;
        format!("{device}-{inode}-{size}-{}.{}-{}.{}", modified.0, modified.1, changed.0, changed.1)
    }
}

/// Ready files, and how long to wait for the others.
pub struct Scan {
    /// By name.
    pub ready: Vec<String>,
    pub wait: Option<Duration>,
    /// Files that no object of the system wants.
    pub strays: usize,
}

/// One drop folder with the globs of one object.
#[derive(Clone)]
pub struct Folder {
    path: PathBuf,
    globs: Vec<String>,
    /// Globs of the system's other objects, in the one folder that counts strays.
    others: Option<Vec<String>>,
    settle: Duration,
    /// Ending of the file that belongs to each file, if one does.
    companion: Option<&'static str>,
    looked: Arc<BTreeMap<String, Look>>,
    scan_limit: usize,
}

/// What a file was like at the last look.
struct Look {
    stamp: Stamp,
    /// The file that belongs to it.
    second: Option<(String, Stamp)>,
    /// When it was first seen so.
    since: Instant,
}

impl Folder {
    pub fn new(path: PathBuf, globs: Vec<String>, settle: Duration) -> Self {
        Self { path, globs, others: None, settle, companion: None, looked: Arc::default(), scan_limit: SCAN_LIMIT }
    }

    /// Files come in pairs, the second with this ending.
    pub fn in_pairs(mut self, ending: Option<&'static str>) -> Self {
        self.companion = ending;
        self
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn globs(&self) -> &[String] {
        &self.globs
    }

    /// The globs, and those of the files that belong to them.
    pub fn all_globs(&self) -> Vec<String> {
        let with = |ending: &str| -> Vec<String> {
            self.globs
                .iter()
                .map(|glob| format!("{}.{ending}", glob.rsplit_once('.').map_or(glob.as_str(), |(stem, _)| stem)))
                .collect()
        };
        [self.globs.clone(), self.companion.map(with).unwrap_or_default()].concat()
    }

    /// Makes this folder count the files that fit neither its own globs nor these.
    pub fn count_strays(&mut self, others: Vec<String>) {
        self.others = Some(others);
    }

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

    fn wants(&self, name: &str) -> bool {
        finished(name) && self.globs.iter().any(|glob| matches(glob, name))
    }

    fn is_stray(&self, name: &str) -> bool {
        let Some(others) = &self.others else { return false };
        finished(name) && !others.iter().any(|glob| matches(glob, name)) && self.stamp(name).is_ok()
    }

    /// The stamp of a regular file directly in the folder.
    pub fn stamp(&self, name: &str) -> io::Result<Stamp> {
        let metadata = fs::symlink_metadata(self.inside(name)?)?;
        if metadata.is_file() { Ok(Stamp::of(&metadata)) } else { Err(io::Error::from(io::ErrorKind::InvalidInput)) }
    }

    /// Opens a regular file directly in the folder. A link put in its place between look and opening is noticed.
    pub fn open(&self, name: &str) -> io::Result<(File, Stamp)> {
        let looked = self.stamp(name)?;
        let file = File::open(self.inside(name)?)?;
        let opened = Stamp::of(&file.metadata()?);
        if opened == looked { Ok((file, opened)) } else { Err(io::Error::from(io::ErrorKind::InvalidInput)) }
    }

    /// As [`Folder::open`], able to find what belongs to the file.
    pub fn input(&self, name: &str) -> io::Result<(InFolder, Stamp)> {
        let (file, stamp) = self.open(name)?;
        Ok((InFolder::new(file, self.inside(name)?), stamp))
    }

    /// Whether a file, and what belongs to it, is as it was at the last look.
    pub fn is_as_looked(&self, name: &str, stamp: &Stamp) -> bool {
        self.looked.get(name).is_some_and(|look| {
            let same = |(second, before): &(String, Stamp)| self.stamp(second).is_ok_and(|now| now == *before);
            look.stamp == *stamp && look.second.as_ref().is_none_or(same)
        })
    }

    /// The name of the file that belongs to this one, if there is one.
    pub fn second(&self, name: &str) -> io::Result<Option<String>> {
        match (self.companion, self.looked.get(name)) {
            (None, _) => Ok(None),
            (_, Some(look)) => Ok(look.second.as_ref().map(|(second, _)| second.clone())),
            (Some(ending), None) => companion(&self.path, name, ending),
        }
    }

    fn inside(&self, name: &str) -> io::Result<PathBuf> {
        if name.is_empty() || name == "." || name == ".." || name.contains(['/', '\0']) {
            return Err(io::Error::from(io::ErrorKind::InvalidInput));
        }
        Ok(self.path.join(name))
    }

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

/// SHA-256 of a file's content, as 64 hex digits.
pub fn digest(file: &mut File) -> io::Result<String> {
    let mut hash = Sha256::new();
    // A larger one takes 4 MiB from the allocator for each thread that ever read a file.
    let mut buffer = vec![0; 32 * 1024];
    loop {
        let read = file.read(&mut buffer)?;
        if read == 0 {
            return Ok(hex::encode(hash.finalize()));
        }
        hash.update(&buffer[..read]);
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
            assert!(drop.wants(&super::super::away::own_name(&moved[0])));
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
