//! The drop folder of one system, and safe access to its files.
//!
//! Anyone with write access can plant symlinks there. Only regular files directly in the folder are opened, and the opened
//! file is compared with the one that was inspected.

mod archiving;
mod scan;
mod writers;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, Metadata},
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use sha2::{Digest, Sha256};
use tokio::time::Instant;

pub use archiving::{FinishedFile, MovedFile};
use formats::sidecar::{FolderFile, find_sidecar, split_digest_suffix};
use model::clock;
pub use scan::{ScanResult, is_final_name};

/// A sender declares `<name>` complete by creating `<name>.ok`.
pub(super) const MARKER: &str = ".ok";

/// Maximum number of matching files per scan, taken in name order. The rest wait until these are archived.
const SCAN_LIMIT: usize = 50_000;

/// A file's size and mtime (seconds, nanoseconds). These survive a move, also on most network shares.
pub type SizeAndMtime = (u64, i64, i64);

pub fn written(metadata: &Metadata) -> SizeAndMtime {
    FileStamp::of(metadata).written()
}

/// The metadata that identifies one version of a file. It changes when the file is written, replaced or renamed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileStamp {
    device: u64,
    inode: u64,
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl FileStamp {
    fn of(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.size(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }

    pub fn written(&self) -> SizeAndMtime {
        (self.size, self.modified.0, self.modified.1)
    }

    /// The time since the last write, according to the clock of the file system.
    pub fn age(&self) -> Duration {
        let written = self.modified.0.saturating_mul(1_000).saturating_add(self.modified.1 / 1_000_000);
        Duration::from_millis(u64::try_from(clock::millis_of(clock::system_now()).saturating_sub(written)).unwrap_or_default())
    }

    /// Formats the stamp (device, inode, size, mtime and ctime) as a string for storing in the source's read position.
    pub fn text(&self) -> String {
        let Self { device, inode, size, modified, changed } = self;
        format!("{device}-{inode}-{size}-{}.{}-{}.{}", modified.0, modified.1, changed.0, changed.1)
    }
}

/// A drop folder as seen by one source object: its path, the object's file patterns and the results of the last scan.
#[derive(Clone)]
pub struct DropFolder {
    path: PathBuf,
    globs: Vec<String>,
    /// The globs of the system's other objects. Set only on the one folder per system that counts unmatched files.
    others: Option<Vec<String>>,
    settle: Duration,
    /// The extension of the sidecar files, if the format has them.
    sidecar_extension: Option<&'static str>,
    scanned: Arc<BTreeMap<String, ScannedFile>>,
    /// Files whose metadata could not be read in the last scan. Clones share the set, because the clone used by a failed scan
    /// is discarded.
    failed: Arc<Mutex<BTreeSet<String>>>,
    scan_limit: usize,
}

/// The state of a file at the last scan.
struct ScannedFile {
    stamp: FileStamp,
    /// The name and stamp of its sidecar file.
    sidecar: Option<(String, FileStamp)>,
    /// When the file was first seen in this state.
    since: Instant,
}

impl DropFolder {
    pub fn new(path: PathBuf, globs: Vec<String>, settle: Duration) -> Self {
        let (scanned, failed) = (Arc::default(), Arc::default());
        Self { path, globs, others: None, settle, sidecar_extension: None, scanned, failed, scan_limit: SCAN_LIMIT }
    }

    /// Sets the extension of the sidecar file that accompanies each file.
    pub fn with_sidecar(mut self, extension: Option<&'static str>) -> Self {
        self.sidecar_extension = extension;
        self
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn globs(&self) -> &[String] {
        &self.globs
    }

    /// Returns how long a file must stay unchanged before it is read.
    pub(super) fn settle(&self) -> Duration {
        self.settle
    }

    /// Returns how long a file from the last scan has been unchanged, by its mtime or, if the share's clock is ahead, by the
    /// time observed. Returns `Duration::MAX` for a file that the scan did not see.
    pub(super) fn unchanged_for(&self, name: &str) -> Duration {
        let Some(ScannedFile { stamp, since, .. }) = self.scanned.get(name) else { return Duration::MAX };
        since.elapsed().max(stamp.age())
    }

    /// Returns whether the sender has declared a file complete by creating `<name>.ok`. A marker that is older than the file
    /// belongs to an earlier upload.
    pub(super) fn has_marker(&self, name: &str) -> bool {
        self.stamp(&format!("{name}{MARKER}"))
            .is_ok_and(|marker| self.stamp(name).is_ok_and(|file| marker.modified >= file.modified))
    }

    /// Returns the file patterns that this source object reads, plus the patterns of their sidecar files, such as `*.fpt` for
    /// `*.dbf`.
    pub fn all_globs(&self) -> Vec<String> {
        let with = |extension: &str| -> Vec<String> {
            self.globs
                .iter()
                .map(|glob| format!("{}.{extension}", glob.rsplit_once('.').map_or(glob.as_str(), |(stem, _)| stem)))
                .collect()
        };
        [self.globs.clone(), self.sidecar_extension.map(with).unwrap_or_default()].concat()
    }

    /// Makes later scans count the files in this folder that no source object would read. `others` holds the file patterns of
    /// the system's source objects.
    pub fn count_unmatched(&mut self, others: Vec<String>) {
        self.others = Some(others);
    }

    /// Returns the stamp (device, inode, size and times) of a regular file directly in the folder. Fails for a symlink, a
    /// directory or a name with a path.
    pub fn stamp(&self, name: &str) -> io::Result<FileStamp> {
        let metadata = fs::symlink_metadata(self.checked_path(name)?)?;
        if metadata.is_file() { Ok(FileStamp::of(&metadata)) } else { Err(io::Error::from(io::ErrorKind::InvalidInput)) }
    }

    /// Returns a file's stamp (device, inode, size and times), or `None` if it is missing or not a regular file. Other I/O
    /// errors are passed on.
    pub fn stamp_if_there(&self, name: &str) -> io::Result<Option<FileStamp>> {
        match self.stamp(name) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidInput) => Ok(None),
            stamp => stamp.map(Some),
        }
    }

    /// Opens a regular file directly in the folder and returns it with its stamp. Fails if it was replaced, for example by a
    /// symlink, between the check and the open.
    pub fn open(&self, name: &str) -> io::Result<(File, FileStamp)> {
        let checked = self.stamp(name)?;
        let file = File::open(self.checked_path(name)?)?;
        let opened = FileStamp::of(&file.metadata()?);
        if opened == checked { Ok((file, opened)) } else { Err(io::Error::from(io::ErrorKind::InvalidInput)) }
    }

    /// Opens a file as decoder input and returns it with its stamp. It is checked like in [`DropFolder::open`], but can also
    /// open its sidecar files.
    pub fn input(&self, name: &str) -> io::Result<(FolderFile, FileStamp)> {
        let (file, stamp) = self.open(name)?;
        Ok((FolderFile::new(file, self.checked_path(name)?), stamp))
    }

    /// Returns whether the file `name`, whose current metadata is `stamp`, and its sidecar are unchanged since the last scan.
    /// Returns `false` if that scan did not see it.
    pub fn is_unchanged_since_scan(&self, name: &str, stamp: &FileStamp) -> bool {
        self.scanned.get(name).is_some_and(|scanned| {
            let same =
                |(sidecar, previous): &(String, FileStamp)| !self.stamp_if_there(sidecar).is_ok_and(|now| now != Some(*previous));
            scanned.stamp == *stamp && scanned.sidecar.as_ref().is_none_or(same)
        })
    }

    /// Returns the size and mtime of a file's sidecar at the last scan.
    pub fn scanned_sidecar(&self, name: &str) -> Option<SizeAndMtime> {
        self.scanned.get(name)?.sidecar.as_ref().map(|(_, stamp)| stamp.written())
    }

    /// Returns a string that identifies this version of the file `name`: its path and its metadata at the last scan. It needs
    /// no disk access, and distinguishes files that had the same name.
    pub fn file_identity(&self, name: &str) -> String {
        let stamp = self.scanned.get(name).map(|scanned| scanned.stamp.text()).unwrap_or_default();
        format!("{}/{name}/{stamp}", self.path.display())
    }

    /// Returns the name of a file's sidecar, if it has one.
    pub fn sidecar_name(&self, name: &str) -> io::Result<Option<String>> {
        match (self.sidecar_extension, self.scanned.get(name)) {
            (None, _) => Ok(None),
            (_, Some(scanned)) => Ok(scanned.sidecar.as_ref().map(|(sidecar, _)| sidecar.clone())),
            (Some(extension), None) => find_sidecar(&self.path, name, extension),
        }
    }

    fn checked_path(&self, name: &str) -> io::Result<PathBuf> {
        if name.is_empty() || name == "." || name == ".." || name.contains(['/', '\0']) {
            return Err(io::Error::from(io::ErrorKind::InvalidInput));
        }
        Ok(self.path.join(name))
    }
}

/// Computes the SHA-256 of a file's content, as 64 hex digits.
pub fn digest(file: &mut File) -> io::Result<String> {
    let mut hash = Sha256::new();
    // A larger buffer makes the allocator keep 4 MiB for each thread that has ever read a file.
    let mut buffer = vec![0; 32 * 1024];
    loop {
        let read = file.read(&mut buffer)?;
        if read == 0 {
            return Ok(hex::encode(hash.finalize()));
        }
        hash.update(&buffer[..read]);
    }
}

/// Returns a file's stamp (identity, size and times) and a SHA-256 digest of its content and its sidecar's content. Fails if
/// the file changes meanwhile.
pub fn stamp_and_digest(folder: &DropFolder, name: &str) -> io::Result<(FileStamp, String)> {
    let (mut file, stamp) = folder.open(name)?;
    let mut digest = self::digest(&mut file)?;
    if let Some(sidecar) = folder.sidecar_name(name)? {
        let (mut file, _) = folder.open(&sidecar)?;
        digest = hex::encode(Sha256::digest(format!("{digest} {}", self::digest(&mut file)?)));
    }
    if folder.stamp(name)? == stamp { Ok((stamp, digest)) } else { Err(io::Error::from(io::ErrorKind::InvalidData)) }
}

/// Returns a file's name without the digest suffix that archiving adds on a name collision.
pub fn original_name(file: &Path) -> String {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    match split_digest_suffix(&name) {
        Some((name, _)) => name.to_owned(),
        None => name.into_owned(),
    }
}

/// Returns the content hash within a file digest made by `FileHistory::digest`: the part after the `/`, or the whole digest if
/// it has none.
pub fn content_of(digest: &str) -> &str {
    digest.split_once('/').map_or(digest, |(_, content)| content)
}
