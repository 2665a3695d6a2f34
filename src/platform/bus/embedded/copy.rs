//! Temporary copies of the bus folder, which `civilhub tap` reads while a hub is running. They contain personal data, so none
//! may be left behind.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

const PREFIX: &str = ".tap-";

/// Returns the path, inside the data folder `data`, of this process's temporary copy of the embedded bus, which `civilhub tap`
/// reads.
pub fn copy_path(data: &Path) -> PathBuf {
    data.join(format!("{PREFIX}{}", std::process::id()))
}

/// Copies the bus folder `from` into `to`. Returns the path of the copy and a lock file handle. [`sweep`] skips the copy
/// while that handle is open.
///
/// # Errors
/// A file cannot be read or written, or disappeared during the copy.
pub fn make(from: &Path, to: &Path) -> io::Result<(PathBuf, File)> {
    folder(to)?;
    let lock = File::open(to)?;
    // Ignore a failure. Where folders cannot be locked, `sweep` removes nothing either.
    let _ = lock.lock();
    // Use a subfolder, because opening a bus locks its folder too.
    let bus = to.join("bus");
    copy_folder(from, &bus)?;
    Ok((bus, lock))
}

/// Removes the temporary copies of the embedded bus that dead `civilhub tap` processes left in the data folder, as far as
/// permissions allow.
pub fn sweep(data: &Path) {
    for entry in fs::read_dir(data).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && let Ok(copy) = File::open(entry.path())
            && copy.try_lock().is_ok()
        {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Creates a folder that only its owner can access, as the bus folder itself should be.
fn folder(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().mode(0o700).create(path)
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    folder(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_folder(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For example, the copy of a `tap` that was killed.
    #[test]
    fn sweep_removes_only_unlocked_copies() {
        let data = tempfile::tempdir().unwrap();
        let (bus, abandoned, used) = (data.path().join("bus"), data.path().join(".tap-0"), copy_path(data.path()));
        for path in [&bus, &abandoned] {
            fs::create_dir_all(path.join("keyspaces")).unwrap();
            fs::write(path.join("keyspaces/0"), "").unwrap();
        }
        let (used, _lock) = make(&bus, &used).unwrap();
        sweep(data.path());
        assert_eq!([bus, abandoned, used].map(|path| path.join("keyspaces/0").exists()), [true, false, true]);
    }
}
