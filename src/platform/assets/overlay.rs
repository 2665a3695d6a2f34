//! Overlays: a user's folder of adapters, schemas or rules that adds to the built-in files instead of replacing them.
//!
//! All code that uses these files reads one folder. So the two are merged into a private folder of symbolic links.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    fs,
    hash::{DefaultHasher, Hash, Hasher},
    io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use super::{EXTRACT_FAILED, extract_to_temp};
use errors::Fault;
use settings::Config;

/// The file that marks a folder as an overlay.
const MARKER: &str = "OVERLAY";
const MARKER_TEXT: &str =
    "This folder adds to the files that are built into civilhub. Remove this file to replace them instead.\n";
/// The folder in the extracted files that holds the merged folders.
pub const MERGED: &str = "overlays";

/// Points each of the paths that names an overlay to its merged folder.
pub(super) fn apply(config: &mut Config) -> Result<(), Fault> {
    let paths = &mut config.paths;
    // Schemas without the shared definitions cannot be a full set.
    let lacks_common =
        paths.schemas == Path::new("schemas") && !paths.schemas.join("common").exists() && !names(&paths.schemas).is_empty();
    for (path, is_implied, kind) in [
        (&mut paths.adapters, false, "adapters"),
        (&mut paths.schemas, lacks_common, "schemas"),
        (&mut paths.rules, false, "rules"),
    ] {
        if is_implied || path.join(MARKER).is_file() {
            let mut hasher = DefaultHasher::new();
            std::path::absolute(&*path).ok().hash(&mut hasher);
            let merged = extract_to_temp()?.join(MERGED).join(format!("{:016x}", hasher.finish())).join(kind);
            paths.overlays.push((merged.clone(), std::mem::replace(path, merged)));
        }
    }
    refresh(config)
}

/// Updates the merged folders after files were added to or removed from the overlays.
///
/// # Errors
/// An overlay cannot be read, or the merged folder cannot be written.
pub fn refresh(config: &Config) -> Result<(), Fault> {
    for (merged, own) in &config.paths.overlays {
        // An adapter replaces a built-in one as a whole, while a schema version joins those of its dataset.
        let (built_in, depth) = match merged.file_name().and_then(|name| name.to_str()) {
            Some("rules") => ("config/rules", 0),
            Some("schemas") => ("schemas", 1),
            _ => ("adapters", 0),
        };
        let built_in = extract_to_temp()?.join(built_in);
        let result = fs::read_dir(own).and_then(|_| merge(merged, &built_in, &std::path::absolute(own)?, depth));
        result.map_err(|error| {
            Fault::new(EXTRACT_FAILED, format!("cannot add the folder to the built-in files: {error}"))
                .in_file(own.display().to_string())
        })?;
    }
    Ok(())
}

/// Returns the folder in which a command creates files for `folder`, one of the configured paths. If the built-in files are in
/// use, it creates an overlay called `default` in the working directory.
///
/// # Errors
/// The overlay cannot be created.
pub fn writable(config: &Config, folder: &Path, default: &str) -> Result<PathBuf, Fault> {
    let own = config.paths.own(folder);
    if !own.starts_with(extract_to_temp()?) {
        return Ok(own.to_owned());
    }
    let created = fs::create_dir_all(default).and_then(|()| fs::write(Path::new(default).join(MARKER), MARKER_TEXT));
    created.map_err(|error| Fault::new(EXTRACT_FAILED, format!("cannot create the folder: {error}")).in_file(default))?;
    Ok(default.into())
}

fn names(folder: &Path) -> BTreeSet<OsString> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.file_name());
    entries.filter(|name| name != MARKER && !name.as_encoded_bytes().starts_with(b".")).collect()
}

/// Makes `merged` hold a link to each entry of `own`, and to the other entries of `built_in`. Folders in both are merged down to
/// `depth` levels. Several processes may do this at once, while others read the folder.
fn merge(merged: &Path, built_in: &Path, own: &Path, depth: u32) -> io::Result<()> {
    fs::create_dir_all(merged)?;
    let (own_names, built_in_names) = (names(own), names(built_in));
    for stale in names(merged).iter().filter(|name| !own_names.contains(*name) && !built_in_names.contains(*name)) {
        let _ = fs::remove_file(merged.join(stale));
    }
    for name in own_names.union(&built_in_names) {
        let link = merged.join(name);
        if depth > 0 && built_in.join(name).is_dir() {
            merge(&link, &built_in.join(name), &own.join(name), depth - 1)?;
            continue;
        }
        let target = if own_names.contains(name) { own } else { built_in }.join(name);
        if fs::read_link(&link).ok().as_ref() != Some(&target) {
            let staged = merged.join(format!(".{}", std::process::id()));
            let _ = fs::remove_file(&staged);
            symlink(&target, &staged).and_then(|()| fs::rename(&staged, &link))?;
        }
    }
    Ok(())
}
