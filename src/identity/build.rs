//! Computes a digest of the sources that determine the content of the in-memory person index. Snapshots and deltas carry it,
//! because blocking keys are not stable across builds.

use std::{
    env, fs,
    hash::{DefaultHasher, Hash, Hasher},
    io,
    path::Path,
};

/// Files and folders, relative to this crate.
const SOURCES: [&str; 5] = ["index", "linkage", "../model/china", "../../config/identity.toml", "../../config/divisions"];

fn main() -> io::Result<()> {
    // The default hasher may change with the compiler, which only makes the digest differ more often.
    let mut hasher = DefaultHasher::new();
    (env::var("TARGET").ok(), env::var("CARGO_PKG_VERSION").ok()).hash(&mut hasher);
    for source in SOURCES {
        println!("cargo::rerun-if-changed={source}");
        digest(Path::new(source), &mut hasher)?;
    }
    println!("cargo::rustc-env=INDEX_SOURCE_DIGEST={:016x}", hasher.finish());
    Ok(())
}

fn digest(path: &Path, hasher: &mut DefaultHasher) -> io::Result<()> {
    if path.is_dir() {
        let mut entries = fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        entries.sort();
        entries.iter().try_for_each(|entry| digest(entry, hasher))
    } else {
        fs::read(path).map(|bytes| bytes.hash(hasher))
    }
}
