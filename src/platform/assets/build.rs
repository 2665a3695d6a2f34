//! Build script that generates the list of files embedded in the binary, and a digest of their contents.

use std::{
    env, fs,
    hash::{DefaultHasher, Hash, Hasher},
    io::{self, Write},
    path::{Path, PathBuf},
};

/// The repository folders that are embedded, because a hub reads them.
const FOLDERS: [&str; 6] = ["adapters", "schemas", "config/partners", "config/policies", "config/rules", "config/workdays"];

fn main() -> io::Result<()> {
    let missing = |name: &str| io::Error::other(format!("cargo did not provide {name}"));
    let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").ok_or_else(|| missing("the crate directory"))?).join("../../..");
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or_else(|| missing("the output directory"))?);
    let mut files = Vec::new();
    for folder in FOLDERS {
        writeln!(io::stdout(), "cargo::rerun-if-changed={}", root.join(folder).display())?;
        collect(&root, Path::new(folder), &mut files)?;
    }
    files.sort();
    let (mut hasher, mut list) = (DefaultHasher::new(), String::from("[\n"));
    for file in &files {
        let path = root.join(file).canonicalize()?;
        (file, fs::read(&path)?).hash(&mut hasher);
        list.push_str(&format!(
            "    ({:?}, include_bytes!({:?}).as_slice()),\n",
            file.display().to_string(),
            path.display().to_string()
        ));
    }
    fs::write(out.join("files.rs"), list + "]")?;
    fs::write(out.join("digest.rs"), format!("\"{:016x}\"", hasher.finish()))
}

/// Adds the paths of all files below `root`/`folder` to `files`, relative to `root`. Skips dot files, and golden samples, which
/// only adapter authors need.
fn collect(root: &Path, folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let (name, path) = (entry.file_name(), folder.join(entry.file_name()));
        if name == "samples" || name.to_string_lossy().starts_with('.') {
            continue;
        }
        if entry.file_type()?.is_dir() {
            collect(root, &path, files)?;
        } else {
            files.push(path);
        }
    }
    Ok(())
}
