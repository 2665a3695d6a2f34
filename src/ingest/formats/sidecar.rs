//! Opens a source file together with its sidecar files, which have the same name but another extension (`.dbf` and `.fpt`).

use std::{
    collections::{HashMap, HashSet},
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use super::Input;
use files::durable::is_same_file;

/// Extensions of sidecar files, which belong to another file and are never read on their own.
pub const SIDECAR_EXTENSIONS: [&str; 1] = ["fpt"];

/// Returns whether the error is a failure of the disk or network share. A missing file, a file locked by its writer and an
/// invalid offset are problems of the file itself.
pub fn is_disk_failure(error: &io::Error) -> bool {
    use io::ErrorKind::{Interrupted, InvalidInput, NotFound, ResourceBusy};
    error.raw_os_error().is_some() && !matches!(error.kind(), Interrupted | InvalidInput | NotFound | ResourceBusy)
}

/// Converts the result of a file operation to `Ok(None)` if it failed because the file is missing, has changed or may not be
/// read by the hub. A disk failure remains an error.
pub fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if is_disk_failure(&error) && error.kind() != io::ErrorKind::PermissionDenied => Err(error),
        other => Ok(other.ok()),
    }
}

/// The first disk error seen while reading an open file. It is recorded separately because decoders would report it as a
/// damaged file or as the end of the file.
#[derive(Clone, Default)]
pub struct DiskErrorTracker(Arc<OnceLock<i32>>);

impl DiskErrorTracker {
    fn record_error(&self, error: &io::Error) {
        if let Some(number) = error.raw_os_error().filter(|_| is_disk_failure(error)) {
            let _ = self.0.set(number);
        }
    }

    /// Fails with the first disk error seen while reading the file, if there was one. The decoder's result for that file must
    /// then be discarded.
    pub fn check(&self) -> io::Result<()> {
        self.0.get().map_or(Ok(()), |number| Err(io::Error::from_raw_os_error(*number)))
    }
}

/// An open file with its path, so that its sidecar files can be opened too.
pub struct FolderFile {
    file: File,
    path: PathBuf,
    disk: DiskErrorTracker,
}

impl FolderFile {
    pub fn new(file: File, path: PathBuf) -> Self {
        Self { file, path, disk: DiskErrorTracker::default() }
    }

    /// Returns the disk error tracker shared by this file and its sidecar files.
    pub fn disk(&self) -> DiskErrorTracker {
        self.disk.clone()
    }

    fn open_sidecar(&self, extension: &str) -> io::Result<Option<Box<dyn Input>>> {
        let Some((folder, name)) = self.path.parent().zip(self.path.file_name().and_then(|name| name.to_str())) else {
            return Ok(None);
        };
        // A bare name has an empty parent, which cannot be listed.
        let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
        let Some(found) = find_sidecar(folder, name, extension)? else { return Ok(None) };
        let path = folder.join(found);
        let link_metadata = fs::symlink_metadata(&path)?;
        let file = File::open(&path)?;
        let opened = file.metadata()?;
        // Do not follow a symlink planted by someone with write access to the folder.
        if !link_metadata.is_file() || !is_same_file(&link_metadata, &opened) {
            return Err(io::Error::from(io::ErrorKind::InvalidInput));
        }
        Ok(Some(Box::new(Self { file, path, disk: self.disk() })))
    }
}

impl Read for FolderFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).inspect_err(|error| self.disk.record_error(error))
    }
}

impl Seek for FolderFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to).inspect_err(|error| self.disk.record_error(error))
    }
}

impl Input for FolderFile {
    fn beside(&self, extension: &str) -> io::Result<Option<Box<dyn Input>>> {
        self.open_sidecar(extension).inspect_err(|error| self.disk.record_error(error))
    }
}

/// Finds the file in `folder` that has the stem of `name` and the given extension. The match ignores case, because DOS programs
/// use it inconsistently.
///
/// # Errors
/// The folder cannot be listed.
pub fn find_sidecar(folder: &Path, name: &str, extension: &str) -> io::Result<Option<String>> {
    // Try the likely names first. Listing the folder for every file would take quadratic time.
    let exists = |other: &String| fs::symlink_metadata(folder.join(other)).is_ok_and(|file| file.is_file());
    if let Some(other) = likely_sidecar_names(name, extension).into_iter().find(exists) {
        return Ok(Some(other));
    }
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if let Ok(other) = entry.file_name().into_string()
            && is_sidecar_of(&other, name, extension)
            && entry.file_type()?.is_file()
        {
            return Ok(Some(other));
        }
    }
    Ok(None)
}

/// Returns the likely names of the sidecar of the file `name`: the same stem with `extension` in lowercase and in uppercase.
fn likely_sidecar_names(name: &str, extension: &str) -> Vec<String> {
    let original = split_digest_suffix(name).map_or(name, |(original, _)| original);
    let Some((stem, end)) = original.rsplit_once('.') else { return Vec::new() };
    let mut extensions = [extension.to_owned(), extension.to_ascii_uppercase()];
    // On a case-insensitive share both names exist, so try the case of the main file first.
    if end == end.to_ascii_uppercase() {
        extensions.reverse();
    }
    let named = |extension: &String| format!("{stem}.{extension}{}", &name[original.len()..]);
    extensions.iter().map(named).filter(|other| is_sidecar_of(other, name, extension)).collect()
}

/// Length in characters of the digest suffix of an archived file's name.
pub const DIGEST_SUFFIX_LEN: usize = 16;

/// Splits an archived file's name into the original name and the hexadecimal digest suffix that was added to avoid a name
/// collision. Returns `None` if it has no such suffix.
pub fn split_digest_suffix(name: &str) -> Option<(&str, &str)> {
    name.rsplit_once('.').filter(|(_, end)| end.len() == DIGEST_SUFFIX_LEN && end.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Splits a file name into `((lowercase stem, digest suffix), extension)`. A file and its sidecar have the same first part. The
/// digest suffix is empty unless archiving added one to avoid a name collision. Returns `None` if the name has no extension.
fn pair_key(name: &str) -> Option<((String, &str), &str)> {
    exact_pair_key(name).map(|((stem, digest), extension)| ((stem.to_lowercase(), digest), extension))
}

/// Splits a file name into `((stem, digest suffix), extension)` like [`pair_key`], but keeps the case of the stem. Returns
/// `None` if the name has no extension.
fn exact_pair_key(name: &str) -> Option<((String, &str), &str)> {
    let (original, digest) = split_digest_suffix(name).unwrap_or((name, ""));
    let (stem, extension) = original.rsplit_once('.')?;
    Some(((stem.to_owned(), digest), extension))
}

/// An index of sidecar files by stem and digest, for folders with thousands of file pairs.
#[derive(Default)]
pub struct SidecarIndex<'a>(HashMap<(String, &'a str), &'a str>);

impl<'a> SidecarIndex<'a> {
    /// Indexes the files in `names` that have the given extension.
    pub fn with_extension(names: &'a [String], extension: &str) -> Self {
        let loose = names.iter().filter_map(|name| Some((pair_key(name)?, name)));
        // Exact-case keys are inserted last so that they win: `TK.FPT` and `tk.fpt` may belong to two tables.
        let exact = names.iter().filter_map(|name| Some((exact_pair_key(name)?, name)));
        let sidecars = loose.chain(exact).filter(|((_, end), _)| end.eq_ignore_ascii_case(extension));
        Self(sidecars.map(|((pair, _), name)| (pair, name.as_str())).collect())
    }

    /// Returns the sorted names in `all` that have the given extension and belong to a file in `main_files`. Other names are not
    /// kept in memory.
    pub fn select_sidecars(all: impl Iterator<Item = String>, main_files: &[String], extension: &str) -> Vec<String> {
        let owned = |(stem, digest): (String, &str)| (stem, digest.to_owned());
        let pairs: HashSet<_> = main_files.iter().filter_map(|name| pair_key(name)).map(|(pair, _)| owned(pair)).collect();
        let mut found: Vec<String> = all
            .filter(|name| {
                pair_key(name).is_some_and(|(pair, end)| end.eq_ignore_ascii_case(extension) && pairs.contains(&owned(pair)))
            })
            .collect();
        found.sort();
        found
    }

    /// Returns the name of the indexed sidecar file with the same stem as the file `name`, preferring an exact match of case.
    /// Returns `None` if there is none.
    pub fn find(&self, name: &'a str) -> Option<&'a str> {
        let found = [exact_pair_key(name)?, pair_key(name)?].into_iter().find_map(|(pair, _)| self.0.get(&pair).copied());
        found.filter(|sidecar| *sidecar != name)
    }
}

/// Returns whether `other` is the sidecar of `name` with the given extension. Files that were archived together have the same
/// digest suffix.
pub fn is_sidecar_of(other: &str, name: &str, extension: &str) -> bool {
    let (other, name) = match (split_digest_suffix(other), split_digest_suffix(name)) {
        (Some(other), Some(name)) if other.1 == name.1 => (other.0, name.0),
        _ => (other, name),
    };
    let split = |name: &str| name.rsplit_once('.').map(|(stem, extension)| (stem.to_lowercase(), extension.to_lowercase()));
    split(other).zip(split(name)).is_some_and(|(other, name)| other.0 == name.0 && other.1 == extension && name.1 != extension)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As in `adapter run --input T.DBF`.
    #[test]
    fn bare_file_name_resolves_to_the_working_directory() {
        let file = FolderFile::new(File::open("/dev/null").unwrap(), PathBuf::from("T.DBF"));
        assert!(file.beside("fpt").unwrap().is_none());
    }

    /// Listing a large archive folder for each of its tables would be slow.
    #[test]
    fn likely_sidecar_names_are_tried_before_listing_the_folder() {
        assert_eq!(likely_sidecar_names("TK1.DBF", "fpt"), ["TK1.FPT", "TK1.fpt"]);
        assert_eq!(
            likely_sidecar_names("a.b.dbf.0123456789abcdef", "fpt"),
            ["a.b.fpt.0123456789abcdef", "a.b.FPT.0123456789abcdef"]
        );
        assert!(likely_sidecar_names("a.FPT", "fpt").is_empty() && likely_sidecar_names("a", "fpt").is_empty());
        let folder = tempfile::tempdir().unwrap();
        for name in ["a.fpt", "B.Fpt"] {
            fs::write(folder.path().join(name), "").unwrap();
        }
        std::os::unix::fs::symlink("a.fpt", folder.path().join("link.fpt")).unwrap();
        let found = ["a.dbf", "b.dbf", "link.dbf"].map(|name| find_sidecar(folder.path(), name, "fpt").unwrap());
        assert_eq!(found, [Some("a.fpt".to_owned()), Some("B.Fpt".to_owned()), None]);
    }

    /// Sharing one memo file would attach texts about other people to a table's records.
    #[test]
    fn names_that_differ_in_case_keep_their_own_sidecars() {
        for names in [["TK.FPT", "tk.fpt", "B.FPT"], ["tk.fpt", "TK.FPT", "B.FPT"]] {
            let names = names.map(str::to_owned);
            let sidecars = SidecarIndex::with_extension(&names, "fpt");
            let found = ["TK.DBF", "tk.dbf", "b.dbf", "c.dbf"].map(|name| sidecars.find(name));
            assert_eq!(found, [Some("TK.FPT"), Some("tk.fpt"), Some("B.FPT"), None]);
        }
    }

    /// Otherwise `adapter reread` would skip the file and finish.
    #[test]
    fn disk_failure_is_not_treated_as_a_missing_file() {
        // ENOENT, EACCES; EIO, EMFILE, ESTALE.
        let fails = [2, 13, 5, 24, 116].map(|number| unless_gone::<()>(Err(io::Error::from_raw_os_error(number))).is_err());
        assert_eq!(fails, [false, false, true, true, true]);
    }
}
