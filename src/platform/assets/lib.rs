//! The default files embedded in the binary: adapters, schemas, example partners, policies, rules and workdays.
//!
//! An existing folder replaces the whole embedded set, so that a file someone deleted stays deleted, unless it is an
//! [`overlay`].
//!
//! All code that uses these files reads a folder. So they are extracted to a private temporary folder, once per version of
//! the set.

pub mod overlay;

use std::{
    fs::{self, DirBuilder},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
};

use errors::{Code, Fault};
use settings::Config;

/// Error code: the embedded files could not be extracted.
pub const EXTRACT_FAILED: Code = Code::new(1042);

/// The embedded files, each as its path relative to the repository root and its contents.
pub const FILES: &[(&str, &[u8])] = &include!(concat!(env!("OUT_DIR"), "/files.rs"));
/// Hash of all embedded files, which identifies the version of the set.
const DIGEST: &str = include!(concat!(env!("OUT_DIR"), "/digest.rs"));

/// An empty partners folder, so that a hub delivers nothing until its operator configures a receiver.
const EMPTY_PARTNERS: &str = "config/nobody";

/// Points the adapters, schemas and partners paths to the copies embedded in the binary, where the path is the default and its
/// folder does not exist. Missing partners default to an empty folder. Overlays are merged with the embedded files.
///
/// # Errors
/// The embedded files could not be extracted.
pub fn use_embedded_defaults(config: &mut Config) -> Result<(), Fault> {
    let paths = &mut config.paths;
    let folders = [
        (&mut paths.adapters, "adapters", "adapters"),
        (&mut paths.schemas, "schemas", "schemas"),
        (&mut paths.partners, "config/partners", EMPTY_PARTNERS),
    ];
    let is_missing = |path: &Path, default: &str| path == Path::new(default) && files::text_file::is_missing(path);
    let missing: Vec<_> = folders.into_iter().filter(|(path, default, _)| is_missing(path, default)).collect();
    if !missing.is_empty() {
        // Extract once for all folders, because each call checks every file of the set.
        let root = extract_to_temp()?;
        for (path, _, embedded) in missing {
            *path = root.join(embedded);
        }
    }
    overlay::apply(config)
}

/// Returns whether the partners folder is the empty fallback for a missing one.
pub fn has_no_partners(config: &Config) -> bool {
    config.paths.partners.ends_with(EMPTY_PARTNERS)
}

/// Uses the embedded example partners if the hub has none of its own, for a demo or a sandbox.
///
/// # Errors
/// The embedded files could not be extracted.
pub fn with_examples(config: &mut Config) -> Result<(), Fault> {
    if has_no_partners(config) {
        config.paths.partners = examples()?;
    }
    Ok(())
}

/// Returns the folder of the embedded example partners.
///
/// # Errors
/// The embedded files could not be extracted.
pub fn examples() -> Result<PathBuf, Fault> {
    Ok(extract_to_temp()?.join("config/partners"))
}

/// Returns the folder of the embedded adapters.
///
/// # Errors
/// The embedded files could not be extracted.
pub fn embedded_adapters() -> Result<PathBuf, Fault> {
    Ok(extract_to_temp()?.join("adapters"))
}

/// Returns the adapters folder in which a command may change the adapter `system`. A built-in adapter is first copied into the
/// user's overlay.
///
/// # Errors
/// The files could not be written.
pub fn editable_adapters(config: &Config, system: &str) -> Result<PathBuf, Fault> {
    let (folder, prefix) = (overlay::writable(config, &config.paths.adapters, "adapters")?, format!("adapters/{system}/"));
    let copy = folder.join(system);
    if !copy.exists() && config.paths.adapters.join(system).exists() {
        let mut files = FILES.iter().filter_map(|(name, content)| Some((name.strip_prefix(&prefix)?, content)));
        let written =
            fs::create_dir(&copy).and_then(|()| files.try_for_each(|(name, content)| fs::write(copy.join(name), content)));
        written.map_err(|error| Fault::new(EXTRACT_FAILED, format!("cannot copy the built-in adapter: {error}")))?;
    }
    Ok(folder)
}

/// Extracts the embedded files again if the configuration uses them and they are missing. A hub runs for months, and many
/// systems delete temporary files after ten days.
///
/// # Errors
/// The embedded files could not be extracted.
pub fn extract_if_missing(config: &Config) -> Result<(), Fault> {
    let (paths, name) = (&config.paths, name());
    let mut folders = [&paths.adapters, &paths.schemas, &paths.partners].into_iter().flat_map(|path| path.ancestors());
    let below = folders.find(|folder| folder.ends_with(&name)).and_then(Path::parent);
    below.map_or(Ok(()), |below| extract_below(below).map(drop))?;
    overlay::refresh(config)
}

/// Returns the name of the temporary folder that the embedded default files are extracted to. It is unique per Unix user and
/// version of those files.
fn name() -> String {
    format!("civilhub-{}-{DIGEST}", rustix::process::geteuid().as_raw())
}

fn extract_to_temp() -> Result<PathBuf, Fault> {
    extract_below(&std::env::temp_dir())
}

fn extract_below(folder: &Path) -> Result<PathBuf, Fault> {
    try_extract(folder).map_err(|error| {
        Fault::new(EXTRACT_FAILED, format!("cannot extract the built-in files: {error}"))
            .in_file(folder.display().to_string())
            .hint("set TMPDIR to another folder, or write the files out with `civilhub init --all`")
    })
}

/// Extracts the embedded default files to a subfolder of `below`, unless a complete copy is already there, and returns that
/// subfolder.
///
/// Other users can write to `below`, so this fails if the subfolder is owned or writable by another user.
fn try_extract(below: &Path) -> io::Result<PathBuf> {
    let user = rustix::process::geteuid().as_raw();
    let root = below.join(name());
    if let Ok(metadata) = fs::symlink_metadata(&root) {
        if !metadata.is_dir() || metadata.uid() != user || metadata.mode() & 0o022 != 0 {
            return Err(io::Error::other(format!("`{}` is owned or writable by another user", root.display())));
        }
        if is_complete(&root) {
            return Ok(root);
        }
        // The folder is incomplete, probably because of a temporary file cleaner.
        fs::remove_dir_all(&root)?;
    }
    let staging = below.join(format!("{}.{}", name(), std::process::id()));
    let _ = fs::remove_dir_all(&staging);
    DirBuilder::new().mode(0o700).create(&staging)?;
    let written = fill(&staging).and_then(|()| fs::rename(&staging, &root));
    let _ = fs::remove_dir_all(&staging);
    match written {
        // Ignore the error if another process completed the folder first.
        Err(error) if !is_complete(&root) => Err(error),
        _ => Ok(root),
    }
}

fn fill(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder.join(EMPTY_PARTNERS))?;
    for (name, content) in FILES {
        let file = folder.join(name);
        file.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(file, content)?;
    }
    Ok(())
}

fn is_complete(root: &Path) -> bool {
    let exists =
        |(name, content): &(&str, &[u8])| fs::metadata(root.join(name)).is_ok_and(|file| file.len() == content.len() as u64);
    root.join(EMPTY_PARTNERS).is_dir() && FILES.iter().all(exists)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn extracts_once_and_again_when_files_are_missing() {
        let dir = tempfile::tempdir().unwrap();
        let root = try_extract(dir.path()).unwrap();
        let file = root.join("adapters/funeral/adapter.toml");
        let made = fs::metadata(&file).unwrap().modified().unwrap();
        assert_eq!(try_extract(dir.path()).unwrap(), root);
        assert_eq!(fs::metadata(&file).unwrap().modified().unwrap(), made);
        fs::remove_file(&file).unwrap();
        assert!(try_extract(dir.path()).unwrap().join("adapters/funeral/adapter.toml").is_file());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing half-written is left");
        fs::set_permissions(&root, fs::Permissions::from_mode(0o777)).unwrap();
        assert!(try_extract(dir.path()).is_err(), "others may have written into it");
    }

    /// Without its adapters, a running hub could not reload any partner change.
    #[test]
    fn restores_files_removed_while_the_hub_is_running() {
        let dir = tempfile::tempdir().unwrap();
        let root = try_extract(dir.path()).unwrap();
        fs::remove_dir_all(&root).unwrap();
        let mut config = Config::load(None, None).unwrap();
        config.paths.adapters = dir.path().join("adapters");
        extract_if_missing(&config).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "an operator's own folder must stay untouched");
        config.paths.schemas = root.join("schemas");
        extract_if_missing(&config).unwrap();
        assert!(config.paths.schemas.join("common/v1.json").is_file());
    }

    #[test]
    fn configured_or_existing_folder_is_not_replaced() {
        let mut config = Config::load(None, None).unwrap();
        config.paths.adapters = "/nowhere/adapters".into();
        use_embedded_defaults(&mut config).unwrap();
        assert_eq!(config.paths.adapters, Path::new("/nowhere/adapters"));
        // Tests of a crate run in its folder, which has no schemas.
        assert!(config.paths.schemas.join("common/v1.json").is_file());
        assert_eq!(fs::read_dir(&config.paths.partners).unwrap().count(), 0);
        with_examples(&mut config).unwrap();
        assert!(config.paths.partners.join("bank-icbc.toml").is_file());
    }

    /// Otherwise each start on a full disk would leave another folder.
    #[test]
    fn failed_extraction_leaves_nothing_behind() {
        // Within the 4,096-byte path limit, this leaves room for the folder but not for its files.
        const LENGTH: usize = 4_030;
        let dir = tempfile::tempdir().unwrap();
        let mut below = dir.path().to_owned();
        while below.as_os_str().len() < LENGTH {
            let name = "d".repeat((LENGTH - below.as_os_str().len()).min(200));
            below.push(name);
        }
        fs::create_dir_all(&below).unwrap();
        assert!(try_extract(&below).is_err());
        assert_eq!(fs::read_dir(&below).unwrap().count(), 0);
    }
}
