//! Loads the directory of partner files, falling back to the last good version of an invalid file.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::{Agreements, ValidationContext, file, keys::AgreementKeys, last_known_good::LastKnownGood, partner::Partner, safety};
use errors::{Code, Fault};

/// The folder of the partners or one of its files cannot be read.
pub const UNREADABLE: Code = Code::new(5100);

/// The maximum size of a partner file, in bytes.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// A callback that returns the last valid version of the partner in a file.
type PreviousVersion<'a> = &'a dyn Fn(&Path) -> Option<Partner>;

impl Agreements {
    /// Loads every partner file (`*.toml`) in the directory. Fails with all errors if any file is invalid.
    pub fn load(dir: &Path, keys: &AgreementKeys) -> Result<Self, Vec<Fault>> {
        Self::load_checked(
            dir,
            keys,
            &ValidationContext { datasets: Vec::new(), fields: &|_| None, required: Vec::new(), schemas: String::new() },
        )
    }

    /// Loads every partner file in `dir`, and checks its dataset and field names against `context`. Fails with all errors if
    /// any file is invalid.
    pub fn load_checked(dir: &Path, keys: &AgreementKeys, context: &ValidationContext<'_>) -> Result<Self, Vec<Fault>> {
        let (agreements, faults) = Self::load_good(dir, keys, context, None).map_err(|fault| vec![fault])?;
        if faults.is_empty() { Ok(agreements) } else { Err(faults) }
    }

    /// Returns the slugs (file names without `.toml`) of all partner files in `dir`, valid or not. No file is read.
    ///
    /// # Errors
    /// The folder cannot be listed.
    pub fn slugs_in(dir: &Path) -> Result<Vec<String>, Fault> {
        Ok(files(dir)?.iter().filter_map(|path| path.file_stem()?.to_str()).map(str::to_owned).collect())
    }

    /// Loads the valid partner files, using the copies in `fallback` for invalid ones. Also returns the errors found.
    ///
    /// # Errors
    /// The directory cannot be listed. This must not be treated as the end of all agreements. Or a partner has been served with
    /// a file that is rejected as unsafe, so that a hub could neither keep that version nor omit the partner without losing its records.
    pub fn load_good(
        dir: &Path,
        keys: &AgreementKeys,
        context: &ValidationContext<'_>,
        fallback: Option<&LastKnownGood>,
    ) -> Result<(Self, Vec<Fault>), Fault> {
        let saved =
            |path: &Path| file::read(path, &file::without_unsupported_forms(&fallback?.text_of(path)?), keys, context).ok();
        let previous = |path: &Path| saved(path).filter(|partner| safety::errors(partner).is_empty());
        let (agreements, faults) = Self::load_after(dir, keys, context, fallback, &Self::default(), &previous)?;
        if !faults.is_empty() {
            let is_omitted = |path: &&PathBuf| agreements.partners().iter().all(|partner| partner.file.0 != **path);
            let omitted: Vec<Partner> = files(dir)?.iter().filter(is_omitted).filter_map(|path| saved(path)).collect();
            ensure_none_was_unsafe(&omitted, agreements.partners())?;
        }
        Ok((agreements, faults))
    }

    /// Reloads the partner files of a running process. A partner whose file is invalid keeps its in-memory version, because
    /// its saved copy may be older, missing, or need a secret that is now unreadable. The copy of a removed file stays until
    /// [`LastKnownGood::forget`].
    ///
    /// # Errors
    /// The directory cannot be listed.
    pub fn reload(
        &self,
        dir: &Path,
        keys: &AgreementKeys,
        context: &ValidationContext<'_>,
        fallback: &LastKnownGood,
    ) -> Result<(Self, Vec<Fault>), Fault> {
        let previous = |path: &Path| self.partner(path.file_stem()?.to_str()?).cloned();
        Self::load_after(dir, keys, context, Some(fallback), self, &previous)
    }

    fn load_after(
        dir: &Path,
        keys: &AgreementKeys,
        context: &ValidationContext<'_>,
        fallback: Option<&LastKnownGood>,
        running: &Self,
        previous: PreviousVersion<'_>,
    ) -> Result<(Self, Vec<Fault>), Fault> {
        let files = files(dir)?;
        // Each partner, with the text of its file if that is valid.
        let mut all: Vec<(Partner, Option<String>)> = Vec::new();
        let mut faults = Vec::new();
        for path in &files {
            let parsed = read(path).map_err(|fault| vec![fault]).and_then(|text| {
                let partner = file::read(path, &text, keys, context)?;
                let errors = safety::errors(&partner);
                if errors.is_empty() { Ok((partner, Some(text))) } else { Err(errors) }
            });
            all.extend(parsed.map_err(|found| faults.extend(found)).ok().or_else(|| Some((previous(path)?, None))));
        }
        // Loop, because a partner that reverts to its previous provider code or token may collide again.
        loop {
            while let Some(index) = find_duplicate_code(&all, previous) {
                let (partner, _) = all.remove(index);
                faults.push(duplicate_code_error(&partner));
                if let Some(former) = previous(&partner.file.0).filter(|former| code(former) != code(&partner)) {
                    all.insert(index, (former, None));
                }
            }
            if !reject_shared_token(&mut all, previous, &mut faults) {
                break;
            }
        }
        if let Some(fallback) = fallback {
            fallback.forget_all_but(&files, running.partners());
            for (partner, text) in &all {
                text.iter().for_each(|text| fallback.save_copy(&partner.file.0, text));
            }
        }
        let agreements = Self::new(all.into_iter().map(|(partner, _)| partner).collect(), keys);
        Ok((agreements.with_schemes(running.schemes().clone()), faults))
    }
}

/// Fails if the last valid version of an `omitted` partner, whose file could not be loaded, has unsafe settings. Those are an
/// access restriction that has no effect, or a mailbox token that another omitted or `loaded` partner also has.
fn ensure_none_was_unsafe(omitted: &[Partner], loaded: &[Partner]) -> Result<(), Fault> {
    let error = omitted.iter().find_map(|partner| {
        let sharing = omitted.iter().chain(loaded).find(|other| safety::share_token(partner, other));
        safety::errors(partner).into_iter().next().or_else(|| Some(safety::shared_token_error(&partner.slug, &sharing?.slug)))
    });
    error.map_or(Ok(()), Err)
}

/// Resolves one case of two partners in `all` sharing a mailbox token, and returns `false` if there is none. Each entry has its
/// file's text, or `None` if it is already a previous version.
///
/// The file that introduced the token is rejected, or both if that is unclear. A rejected file is reported in `faults` and
/// replaced by its previous version. Partners whose previous versions collide are removed.
fn reject_shared_token(all: &mut Vec<(Partner, Option<String>)>, previous: PreviousVersion<'_>, faults: &mut Vec<Fault>) -> bool {
    let tokens: Vec<_> = all.iter().map(|(partner, _)| safety::token_hashes(partner)).collect();
    let pair = (0..all.len()).find_map(|later| Some((later, (0..later).find(|at| !tokens[*at].is_disjoint(&tokens[later]))?)));
    let Some((later, earlier)) = pair else { return false };
    // Reject a file that introduces the token first, then any other file, and a previous version only as the last resort.
    let rank = |at: usize, other: usize| {
        let (partner, text) = &all[at];
        (text.is_none(), previous(&partner.file.0).is_some_and(|former| safety::share_token(&former, &all[other].0)))
    };
    let candidates = [(later, earlier), (earlier, later)].map(|(at, other)| (at, rank(at, other), all[other].0.slug.clone()));
    let lowest = candidates[0].1.min(candidates[1].1);
    for (at, _, other) in candidates.into_iter().filter(|(_, rank, _)| *rank == lowest) {
        // A previous version has no text, and the error of its file has already been reported.
        if let (partner, Some(_)) = all.remove(at) {
            faults.push(safety::shared_token_error(&partner.slug, &other));
            if let Some(former) = previous(&partner.file.0) {
                all.insert(at, (former, None));
            }
        }
    }
    true
}

/// Returns the code that identifies the partner as a provider of verification answers, or `None` if it answers no queries.
fn code(partner: &Partner) -> Option<&str> {
    partner.answers.as_ref().map(|answers| answers.code.as_str())
}

/// Finds two partners with the same provider code and returns the index of the one to reject: the one that did not have the
/// code before, or else the later one. A copied file must not displace its original.
fn find_duplicate_code(all: &[(Partner, Option<String>)], previous: PreviousVersion<'_>) -> Option<usize> {
    let had_code = |partner: &Partner| previous(&partner.file.0).is_some_and(|former| code(&former) == code(partner));
    all.iter().enumerate().find_map(|(later, (partner, _))| {
        let name = code(partner)?;
        let earlier = all[..later].iter().position(|(other, _)| code(other) == Some(name))?;
        Some(if had_code(partner) && !had_code(&all[earlier].0) { earlier } else { later })
    })
}

/// Builds the error for a duplicate provider code.
fn duplicate_code_error(partner: &Partner) -> Fault {
    Fault::new(file::codes::INVALID, "another partner already uses this provider code")
        .in_file(format!("{}.toml", partner.slug))
        .at_column("code")
        .expected("a unique `code` under [provider]")
}

/// Lists the partner files, sorted by name.
fn files(dir: &Path) -> Result<Vec<PathBuf>, Fault> {
    let unreadable = |error: std::io::Error| {
        let message = format!("cannot read the partners folder: {error}");
        Fault::new(UNREADABLE, message).in_file(dir.display().to_string()).hint("check `paths.partners` in the configuration")
    };
    files::text_file::tomls(dir).map_err(unreadable)
}

fn read(file: &Path) -> Result<String, Fault> {
    let fault = |message: String| Fault::new(UNREADABLE, message).in_file(file.display().to_string());
    let length = fs::metadata(file).map_err(|error| fault(format!("the file cannot be read: {error}")))?.len();
    if length > MAX_FILE_BYTES {
        return Err(fault("the file is too large".to_owned()).expected(format!("at most {MAX_FILE_BYTES} bytes")));
    }
    files::text_file::read(file).map_err(|error| fault(format!("the file cannot be read: {error}")))
}
