//! Copies of the folder of a bus, at which `civilhub tap` looks beside a running hub. They have personal data, so none may stay.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

const PREFIX: &str = ".tap-";

/// The place of this process's copy in a data folder.
pub fn place(data: &Path) -> PathBuf {
    data.join(format!("{PREFIX}{}", std::process::id()))
}

/// Copies a bus into a place and says where it is. [`sweep`] leaves the place alone while the file is held.
///
/// # Errors
/// A file cannot be read or written, or went away meanwhile.
pub fn make(from: &Path, to: &Path) -> io::Result<(PathBuf, File)> {
    folder(to)?;
    let held = File::open(to)?;
    // Where folders cannot be locked, nothing is swept either.
    let _ = held.lock();
    // A folder of its own, since a bus that is opened locks its folder too.
    let bus = to.join("bus");
    fill(from, &bus)?;
    Ok((bus, held))
}

/// Removes the copies in a data folder whose processes have died, as far as this user may.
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

/// For the owner only, as the bus itself should be.
fn folder(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().mode(0o700).create(path)
}

fn fill(from: &Path, to: &Path) -> io::Result<()> {
    folder(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            fill(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// That of a tap that was killed stayed for ever.
    #[test]
    fn a_copy_goes_when_nobody_holds_it() {
        let data = tempfile::tempdir().unwrap();
        let (bus, left, used) = (data.path().join("bus"), data.path().join(".tap-0"), place(data.path()));
        for path in [&bus, &left] {
            fs::create_dir_all(path.join("keyspaces")).unwrap();
            fs::write(path.join("keyspaces/0"), "").unwrap();
        }
        let (used, _held) = make(&bus, &used).unwrap();
        sweep(data.path());
        assert_eq!([bus, left, used].map(|path| path.join("keyspaces/0").exists()), [true, false, true]);
    }
}
