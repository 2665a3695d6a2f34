//! File permissions and umask. Files that the hub writes are private to its user. Files in shared directories, such as drop
//! folders, inherit the permissions that the operator gave the directory.

use std::{
    collections::VecDeque,
    fs::{self, Permissions},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};

use rustix::{
    fs::{Access, AtFlags, CWD, Mode, OFlags},
    io::Errno,
};

use errors::{Code, Fault};

/// The data directory, or the database in it, cannot be created, read or written.
pub const NO_DATA: Code = Code::new(1040);
/// A command runs as root in the data directory of a service user.
pub const BY_ROOT: Code = Code::new(1047);

/// The uid range of service users. Root may legitimately run a hub in a person's directory, as in a container, or on a share
/// owned by `nobody`.
const SERVICES: std::ops::Range<u32> = 1..1_000;

/// Returns a warning if the process is root and the data directory, or its closest existing ancestor, belongs to a service
/// user.
///
/// This is not an error and privileges are not dropped, because a hub may have run this way for years with root-only files
/// and ports.
pub fn root_user_warning(data: &Path) -> Option<Fault> {
    let whole = std::path::absolute(data).ok()?;
    let owner = whole.ancestors().find_map(|folder| fs::metadata(folder).ok())?.uid();
    (SERVICES.contains(&owner) && rustix::process::geteuid().is_root()).then(|| {
        let fault = Fault::new(BY_ROOT, "this is root: the owner of the data folder cannot use the files that root makes there");
        fault.in_file(data.display().to_string()).hint(format!("give commands as that user: `sudo -u '#{owner}' civilhub …`"))
    })
}

/// Builds the error for an I/O failure on the data directory or a file in it, with a hint on how to fix it.
pub fn data_dir_error(path: &Path, error: &io::Error) -> Fault {
    let cure = match error.kind() {
        io::ErrorKind::PermissionDenied => "give it and all in it to the user of the hub (`chown -R`, `chmod -R u+rwX`)",
        io::ErrorKind::ReadOnlyFilesystem => "mount it for writing",
        _ => "give the user of the hub a folder of its own",
    };
    let fault = Fault::new(NO_DATA, format!("the data folder cannot be used: {}", error.kind()));
    fault.in_file(path.display().to_string()).hint(format!("{cure}; `hub.data` or --data names it"))
}

/// Returns an error if permissions prevent writing a SQLite file, its `-wal` or `-shm` file, or its directory. SQLite's own
/// error names neither the path nor the cause.
pub fn check_sqlite_access(file: &Path) -> Option<Fault> {
    let beside = ["", "-wal", "-shm"].map(|end| {
        let mut name = file.as_os_str().to_owned();
        name.push(end);
        PathBuf::from(name)
    });
    file.parent().map(Path::to_owned).into_iter().chain(beside).find_map(|path| {
        let refused = rustix::fs::accessat(CWD, path.as_path(), Access::WRITE_OK, AtFlags::EACCESS).err()?;
        [Errno::ACCESS, Errno::ROFS].contains(&refused).then(|| data_dir_error(&path, &io::Error::from(refused)))
    })
}

/// Sets the umask so that new files are private. If the lake is a separate directory that others may read, new files allow
/// the same. The data directory stays protected by its own permissions.
pub fn set_umask(data: &Path, lake: &Path) {
    let lake = rebase_path(data, lake);
    let shared = if lake.starts_with(data) { 0 } else { fs::metadata(lake).map_or(0, |lake| lake.mode() & 0o077) };
    rustix::process::umask(Mode::from_raw_mode(0o077 & !shared));
}

/// Rewrites a path under `folder` so that it starts with `folder` as written. One of the two may be relative or go through a
/// symlink. Other paths are returned unchanged.
fn rebase_path(folder: &Path, path: &Path) -> PathBuf {
    let below = || Some(folder.join(path.canonicalize().ok()?.strip_prefix(folder.canonicalize().ok()?).ok()?));
    if path.starts_with(folder) { path.to_owned() } else { below().unwrap_or_else(|| path.to_owned()) }
}

/// Returns the parent directory, using `.` for a bare name because the OS rejects an empty path.
pub(crate) fn folder_of(path: &Path) -> Option<&Path> {
    path.parent().map(|folder| if folder.as_os_str().is_empty() { Path::new(".") } else { folder })
}

/// Gives a new file or directory the permissions of its parent directory. Fails if the path is a symlink.
pub fn inherit_permissions(path: &Path) -> io::Result<()> {
    let Some(folder) = folder_of(path) else { return Ok(()) };
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = fs::File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let (rights, own) = (fs::metadata(folder)?.mode() & 0o777, file.metadata()?);
    let wanted = if own.is_dir() { rights | (own.mode() & 0o7000) } else { rights & 0o666 };
    if own.mode() & 0o7777 == wanted {
        return Ok(());
    }
    match file.set_permissions(Permissions::from_mode(wanted)) {
        // On some network shares, the mount fixes the owner and permissions of all files.
        Err(error) if matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported) => Ok(()),
        done => done,
    }
}

/// Rejects a symlink owned by neither root nor the hub's user, because it could redirect the hub to files that its owner
/// cannot access.
pub fn reject_foreign_symlink(path: &Path) -> io::Result<()> {
    let ours = [0, rustix::process::geteuid().as_raw()];
    match fs::symlink_metadata(path) {
        Ok(link) if link.is_symlink() && !ours.contains(&link.uid()) => Err(io::ErrorKind::NotADirectory.into()),
        _ => Ok(()),
    }
}

/// Creates a directory and its missing ancestors, each with the permissions of its parent.
pub fn folder_in(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    if let Some(above) = path.parent().filter(|above| !above.as_os_str().is_empty()) {
        folder_in(above)?;
    }
    match fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        made => made.and_then(|()| inherit_permissions(path)),
    }
}

/// Creates the data directory, or removes group and other permissions from it and its direct children.
///
/// Drop folders keep their permissions. If other users write to them, the data directory stays traversable but cannot be
/// listed.
pub fn secure_data_dir(data: &Path, inbox: &Path) -> io::Result<()> {
    if !data.is_dir() {
        return fs::DirBuilder::new().recursive(true).mode(0o700).create(data);
    }
    let inbox = rebase_path(data, inbox);
    let way = inbox.starts_with(data) && is_used_by_others(data, &inbox);
    restrict(data, if way { 0o711 } else { 0o700 })?;
    for entry in fs::read_dir(data)?.flatten() {
        let (path, kind) = (entry.path(), entry.file_type()?);
        if !inbox.starts_with(&path) && (kind.is_dir() || kind.is_file()) {
            restrict(&path, 0o700).or_else(unless_read_only)?;
        }
    }
    Ok(())
}

/// Ignores a read-only file system error, as for a container's mounted key file or a share's `.snapshot`.
fn unless_read_only(error: io::Error) -> io::Result<()> {
    if error.kind() == io::ErrorKind::ReadOnlyFilesystem { Ok(()) } else { Err(error) }
}

/// Returns whether a user other than the data directory's owner can write to a drop folder.
fn is_used_by_others(data: &Path, inbox: &Path) -> bool {
    let Ok(owner) = fs::metadata(data).map(|metadata| metadata.uid()) else { return true };
    let others = |path: &Path| fs::metadata(path).is_ok_and(|one| one.uid() != owner || one.mode() & 0o022 != 0);
    others(inbox) || fs::read_dir(inbox).is_ok_and(|entries| entries.flatten().any(|entry| others(&entry.path())))
}

/// Removes the permission bits that are not in `most`. Files of another owner are left unchanged.
fn restrict(path: &Path, most: u32) -> io::Result<()> {
    let mode = fs::metadata(path)?.mode() & 0o7777;
    // Traversal for others is the only permission that may be added.
    let wanted = if most == 0o711 { (mode & !0o066) | 0o011 } else { mode & (most | 0o7000) };
    if wanted == mode {
        return Ok(());
    }
    match fs::set_permissions(path, Permissions::from_mode(wanted)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        done => done,
    }
}

/// The maximum number of directory entries scanned. A province's lake has millions.
const MAX_SCANNED_ENTRIES: usize = 10_000;

/// Returns the first file under `folder` that other users can reach and read, skipping the paths in `but`.
pub fn open_to_others(folder: &Path, but: &[&Path]) -> Option<PathBuf> {
    let but: Vec<PathBuf> = but.iter().map(|path| rebase_path(folder, path)).collect();
    let mut folders = vec![folder.to_owned()];
    let mut looked = 0;
    while let Some(folder) = folders.pop() {
        let Ok(metadata) = fs::metadata(&folder) else { continue };
        if metadata.mode() & 0o011 == 0 || but.contains(&folder) {
            continue;
        }
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            looked += 1;
            let Ok(metadata) = entry.metadata() else { continue };
            if metadata.is_dir() {
                folders.push(entry.path());
            } else if metadata.is_file() && metadata.mode() & 0o044 != 0 && !but.contains(&entry.path()) {
                return Some(entry.path());
            }
            if looked > MAX_SCANNED_ENTRIES {
                return None;
            }
        }
    }
    None
}

/// Returns the first root-owned entry under `folder` that this user cannot use: an unreadable file or an unwritable
/// directory. Searches breadth-first.
pub fn left_by_root(folder: &Path) -> Option<PathBuf> {
    let mut folders = VecDeque::from([folder.to_owned()]);
    let mut looked = 0;
    while let Some(folder) = folders.pop_front() {
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten().take(MAX_SCANNED_ENTRIES - looked) {
            looked += 1;
            let (path, name) = (entry.path(), entry.file_name());
            let Ok(metadata) = entry.metadata() else { continue };
            // These belong to the file system, like `.snapshot`.
            if name == "lost+found" || name.to_string_lossy().starts_with('.') {
                continue;
            }
            let needed = if metadata.is_dir() { Access::READ_OK | Access::WRITE_OK } else { Access::READ_OK };
            if metadata.uid() == 0 && rustix::fs::accessat(CWD, path.as_path(), needed, AtFlags::EACCESS) == Err(Errno::ACCESS) {
                return Some(path);
            }
            if metadata.is_dir() {
                folders.push_back(path);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o777
    }

    fn set(path: &Path, mode: u32) {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn data_of_an_older_hub_become_private_and_inboxes_stay() {
        let dir = tempfile::tempdir().unwrap();
        let (data, inbox) = (dir.path().join("data"), dir.path().join("data/inbox"));
        fs::create_dir_all(inbox.join("funeral")).unwrap();
        fs::create_dir_all(data.join("bus")).unwrap();
        fs::write(data.join("hub.db"), "").unwrap();
        for (path, rights) in [("hub.db", 0o644), ("bus", 0o755), ("inbox", 0o755), ("inbox/funeral", 0o755), ("", 0o755)] {
            set(&data.join(path), rights);
        }
        assert_eq!(open_to_others(&data, &[&inbox]), Some(data.join("hub.db")));
        secure_data_dir(&data, &inbox).unwrap();
        assert_eq!((mode(&data), mode(&data.join("hub.db")), mode(&data.join("bus"))), (0o700, 0o600, 0o700));
        assert_eq!(mode(&inbox), 0o755);
        // Another user hands files in: the way to the folder must be open.
        set(&inbox.join("funeral"), 0o775);
        secure_data_dir(&data, &inbox).unwrap();
        assert_eq!((mode(&data), mode(&inbox.join("funeral"))), (0o711, 0o775));
        assert_eq!(open_to_others(&data, &[&inbox]), None);
    }

    /// A hub whose `keys.toml` was mounted read-only did not start: it could not change the rights of that file.
    #[test]
    fn what_is_mounted_for_reading_stops_no_start() {
        assert!(unless_read_only(Errno::ROFS.into()).is_ok());
        assert!(unless_read_only(Errno::IO.into()).is_err());
    }

    /// With `--data data` and `paths.inbox = "./data/inbox"` every start shut the senders out.
    #[test]
    fn an_inbox_is_known_however_its_path_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let (data, inbox) = (dir.path().join("data"), dir.path().join("link/inbox"));
        fs::create_dir_all(data.join("inbox")).unwrap();
        std::os::unix::fs::symlink(&data, dir.path().join("link")).unwrap();
        fs::write(inbox.join("a.csv"), "").unwrap();
        set(&inbox.join("a.csv"), 0o644);
        set(&inbox, 0o777);
        secure_data_dir(&data, &inbox).unwrap();
        assert_eq!((mode(&data) & 0o077, mode(&inbox)), (0o011, 0o777));
        assert_eq!(open_to_others(&data, &[&inbox]), None);
    }

    /// The hub logged the words of SQLite again and again, and then asked for room on the disk.
    #[test]
    fn a_store_that_may_not_be_written_is_told_with_its_place() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("hub.db");
        assert!(check_sqlite_access(&file).is_none(), "a new hub has no file yet");
        set(dir.path(), 0o555);
        let asked = std::thread::spawn(move || {
            // Root may write anywhere; any other user stays who it is.
            let _ = rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(65_534));
            check_sqlite_access(&file)
        });
        let fault = asked.join().unwrap().unwrap();
        assert_eq!((fault.code, fault.place.file.as_deref()), (NO_DATA, dir.path().to_str()));
        assert!(fault.to_string().contains("chown -R"), "{fault}");
    }

    /// After one `sudo civilhub serve --once` the service could not read its lake.
    #[test]
    fn root_is_warned_in_the_folder_of_a_service_alone() {
        let dir = tempfile::tempdir().unwrap();
        let is_root = rustix::process::geteuid().is_root();
        for (owner, is_service) in [(0, false), (998, true), (1_000, false), (65_534, false)] {
            let given = std::os::unix::fs::chown(dir.path(), Some(owner), None).is_ok();
            for data in [dir.path().to_owned(), dir.path().join("data")] {
                assert_eq!(root_user_warning(&data).is_some(), is_root && given && is_service, "{owner}");
            }
        }
    }

    /// The doctor called a lake good whose last commit the service could not read.
    #[test]
    fn what_root_has_left_is_found() {
        let dir = tempfile::tempdir().unwrap();
        let (lake, commit) = (dir.path().to_owned(), dir.path().join("person/1.json"));
        for (folder, rights) in [("", 0o777), ("person", 0o777), ("lost+found", 0o700)] {
            fs::create_dir_all(lake.join(folder)).unwrap();
            set(&lake.join(folder), rights);
        }
        fs::write(&commit, "").unwrap();
        set(&commit, 0o600);
        assert_eq!(left_by_root(&lake), None, "who has made it can use it");
        let asked = std::thread::spawn(move || {
            let _ = rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(65_534));
            left_by_root(&lake)
        });
        assert_eq!(asked.join().unwrap(), rustix::process::geteuid().is_root().then_some(commit));
    }

    /// With `paths.inbox = "in"` the first start said that the drop folder does not work.
    #[test]
    fn a_bare_name_lies_in_the_working_folder() {
        let folders = ["in", "in/funeral", "/"].map(|path| folder_of(Path::new(path)).and_then(Path::to_str));
        assert_eq!(folders, [Some("."), Some("in"), None]);
    }

    #[test]
    fn what_is_made_in_a_folder_has_its_rights() {
        let dir = tempfile::tempdir().unwrap();
        set(dir.path(), 0o770);
        folder_in(&dir.path().join("funeral/.done")).unwrap();
        let file = dir.path().join("funeral/.done/a.csv");
        fs::write(&file, "").unwrap();
        set(&file, 0o600);
        inherit_permissions(&file).unwrap();
        assert_eq!((mode(&dir.path().join("funeral/.done")), mode(&file)), (0o770, 0o660));
    }
}
