//! A file in a folder, with the files that have the same name but another ending.

use std::{
    collections::{HashMap, HashSet},
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use super::Input;

/// Endings of files that belong to another file and are never read by themselves.
pub const COMPANIONS: [&str; 1] = ["fpt"];

/// An open file that knows where it lies.
pub struct InFolder {
    file: File,
    path: PathBuf,
}

impl InFolder {
    pub fn new(file: File, path: PathBuf) -> Self {
        Self { file, path }
    }
}

impl Read for InFolder {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Seek for InFolder {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}

impl Input for InFolder {
    fn beside(&self, ending: &str) -> io::Result<Option<Box<dyn Input>>> {
        let Some((folder, name)) = self.path.parent().zip(self.path.file_name().and_then(|name| name.to_str())) else {
            return Ok(None);
        };
        // A bare name has an empty parent, which cannot be listed.
        let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
        let Some(found) = companion(folder, name, ending)? else { return Ok(None) };
        let path = folder.join(found);
        let looked = fs::symlink_metadata(&path)?;
        let file = File::open(&path)?;
        let opened = file.metadata()?;
        // A link put there by whoever may write into the folder is not followed.
        if !looked.is_file() || (looked.dev(), looked.ino()) != (opened.dev(), opened.ino()) {
            return Err(io::Error::from(io::ErrorKind::InvalidInput));
        }
        Ok(Some(Box::new(file)))
    }
}

/// The name of a file of the folder that differs from `name` in its ending only; case does not matter, DOS programs
/// write it as they please.
///
/// # Errors
/// When the folder cannot be listed.
pub fn companion(folder: &Path, name: &str, ending: &str) -> io::Result<Option<String>> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if let Ok(other) = entry.file_name().into_string()
            && belongs(&other, name, ending)
            && entry.file_type()?.is_file()
        {
            return Ok(Some(other));
        }
    }
    Ok(None)
}

/// Characters of a digest behind the name of a file.
pub const DIGEST: usize = 16;

/// The name of a file that was put away beside another of its name, and the digest behind it.
pub fn with_digest(name: &str) -> Option<(&str, &str)> {
    name.rsplit_once('.').filter(|(_, end)| end.len() == DIGEST && end.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// What the two files of a pair have in common, and the ending of this one.
fn pair_of(name: &str) -> Option<((String, &str), &str)> {
    let (own, digest) = with_digest(name).unwrap_or((name, ""));
    let (stem, ending) = own.rsplit_once('.')?;
    Some(((stem.to_lowercase(), digest), ending))
}

/// Which of many files belong to others, for a folder with thousands of pairs.
#[derive(Default)]
pub struct Seconds<'a>(HashMap<(String, &'a str), &'a str>);

impl<'a> Seconds<'a> {
    /// The files with an ending.
    pub fn of(names: &'a [String], ending: &str) -> Self {
        let second = |name: &'a String| {
            let (pair, end) = pair_of(name)?;
            end.eq_ignore_ascii_case(ending).then_some((pair, name.as_str()))
        };
        Self(names.iter().filter_map(second).collect())
    }

    /// Of `all` files those with an ending that belong to one of `firsts`, by name. No other is kept in memory.
    pub fn among(all: impl Iterator<Item = String>, firsts: &[String], ending: &str) -> Vec<String> {
        let owned = |(stem, digest): (String, &str)| (stem, digest.to_owned());
        let pairs: HashSet<_> = firsts.iter().filter_map(|name| pair_of(name)).map(|(pair, _)| owned(pair)).collect();
        let mut found: Vec<String> = all
            .filter(|name| {
                pair_of(name).is_some_and(|(pair, end)| end.eq_ignore_ascii_case(ending) && pairs.contains(&owned(pair)))
            })
            .collect();
        found.sort();
        found
    }

    /// The one that belongs to a file with another ending.
    pub fn find(&self, name: &'a str) -> Option<&'a str> {
        self.0.get(&pair_of(name)?.0).copied().filter(|second| *second != name)
    }
}

/// Whether `other` is `name` with the ending `ending`; files that were put away together have one digest behind their names.
pub fn belongs(other: &str, name: &str, ending: &str) -> bool {
    let (other, name) = match (with_digest(other), with_digest(name)) {
        (Some(other), Some(name)) if other.1 == name.1 => (other.0, name.0),
        _ => (other, name),
    };
    let split = |name: &str| name.rsplit_once('.').map(|(stem, ending)| (stem.to_lowercase(), ending.to_lowercase()));
    split(other).zip(split(name)).is_some_and(|(other, name)| other.0 == name.0 && other.1 == ending && name.1 != ending)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `adapter run --input T.DBF` said "entity not found" of a file that was there.
    #[test]
    fn a_bare_name_lies_in_the_working_folder() {
        let file = InFolder::new(File::open("/dev/null").unwrap(), PathBuf::from("T.DBF"));
        assert!(file.beside("fpt").unwrap().is_none());
    }
}
