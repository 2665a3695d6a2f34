//! Reads the folder of the partners: which files count, and what a bad one does to the others.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rustc_hash::FxHashSet;

use super::{Agreements, Known, file, kept::Kept, keys::GovernKeys, partner::Partner};
use crate::error::{Code, Fault};

/// The folder of the partners or one of its files cannot be read.
pub const UNREADABLE: Code = Code::new(5100);

/// Longest partner file that is read.
const MOST_BYTES: u64 = 1 << 20;

impl Agreements {
    /// Reads every `*.toml` of the folder. Either all files are good, or the answer is everything that is wrong.
    pub fn load(dir: &Path, keys: &GovernKeys) -> Result<Self, Vec<Fault>> {
        Self::load_checked(
            dir,
            keys,
            &Known { datasets: Vec::new(), fields: &|_| None, required: Vec::new(), schemas: String::new() },
        )
    }

    /// As [`Agreements::load`], and datasets and fields must be known ones.
    pub fn load_checked(dir: &Path, keys: &GovernKeys, known: &Known<'_>) -> Result<Self, Vec<Fault>> {
        let (agreements, faults) = Self::load_good(dir, keys, known, None).map_err(|fault| vec![fault])?;
        if faults.is_empty() { Ok(agreements) } else { Err(faults) }
    }

    /// The partners whose files are good, or were when they were last kept, and what is wrong with files.
    ///
    /// # Errors
    /// The folder cannot be listed, which is not the end of every agreement.
    pub fn load_good(dir: &Path, keys: &GovernKeys, known: &Known<'_>, kept: Option<&Kept>) -> Result<(Self, Vec<Fault>), Fault> {
        let mut partners = Vec::new();
        let mut faults = Vec::new();
        for path in files(dir)? {
            let partner = read(&path).map_err(|fault| vec![fault]).and_then(|text| {
                let partner = file::read(&path, &text, keys, known)?;
                kept.iter().for_each(|kept| kept.note(&path, &text));
                Ok(partner)
            });
            let before = || file::read(&path, &kept?.text_of(&path)?, keys, known).ok();
            partners.extend(partner.map_err(|found| faults.extend(found)).ok().or_else(before));
        }
        let mut names = FxHashSet::default();
        partners.retain(|partner| {
            let is_first = partner.answers.as_ref().is_none_or(|answers| names.insert(answers.code.clone()));
            faults.extend((!is_first).then(|| twice(partner)));
            is_first
        });
        Ok((Self::new(partners, keys), faults))
    }
}

/// A partner that would answer under the name of one before it.
fn twice(partner: &Partner) -> Fault {
    Fault::new(file::reader::INVALID, "another partner answers under this name")
        .in_file(format!("{}.toml", partner.slug))
        .at_column("code")
        .expected("a `code` of its own under [provider]")
}

/// The partner files in the order of their names.
fn files(dir: &Path) -> Result<Vec<PathBuf>, Fault> {
    let unreadable = |error: std::io::Error| {
        let message = format!("the folder of the partners cannot be read: {error}");
        Fault::new(UNREADABLE, message).in_file(dir.display().to_string()).hint("check `paths.partners` in the configuration")
    };
    crate::written::tomls(dir).map_err(unreadable)
}

fn read(file: &Path) -> Result<String, Fault> {
    let fault = |message: String| Fault::new(UNREADABLE, message).in_file(file.display().to_string());
    let length = fs::metadata(file).map_err(|error| fault(format!("the file cannot be read: {error}")))?.len();
    if length > MOST_BYTES {
        return Err(fault("the file is too long".to_owned()).expected(format!("at most {MOST_BYTES} bytes")));
    }
    crate::written::read(file).map_err(|error| fault(format!("the file cannot be read: {error}")))
}
