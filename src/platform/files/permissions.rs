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
const SERVICE_UIDS: std::ops::Range<u32> = 1..1_000;

/// Returns a warning if the process is root and the data directory, or its closest existing ancestor, belongs to a service user
/// (UID 1 to 999). That user could not use the files that root creates.
///
/// This is not an error and privileges are not dropped, because a hub may have run this way for years with root-only files and
/// ports.
pub fn root_user_warning(data: &Path) -> Option<Fault> {
    let absolute = std::path::absolute(data).ok()?;
    let owner = absolute.ancestors().find_map(|folder| fs::metadata(folder).ok())?.uid();
    (SERVICE_UIDS.contains(&owner) && rustix::process::geteuid().is_root()).then(|| {
        let fault = Fault::new(BY_ROOT, "running as root: the owner of the data folder cannot use files that root creates there");
        fault.in_file(data.display().to_string()).hint(format!("run commands as that user: `sudo -u '#{owner}' civilhub …`"))
    })
}

/// Builds the error for an I/O failure on the data directory or a file in it, with a hint on how to fix it.
pub fn data_dir_error(path: &Path, error: &io::Error) -> Fault {
    let remedy = match error.kind() {
        io::ErrorKind::PermissionDenied => "give the hub's user ownership of it and its contents (`chown -R`, `chmod -R u+rwX`)",
        io::ErrorKind::ReadOnlyFilesystem => "mount it read-write",
        _ => "give the hub's user its own folder",
    };
    let fault = Fault::new(NO_DATA, format!("the data folder cannot be used: {}", error.kind()));
    fault.in_file(path.display().to_string()).hint(format!("{remedy}. The folder is set by `hub.data` or --data"))
}

/// Returns an error if permissions prevent writing a SQLite file, its `-wal` or `-shm` file, or its directory. SQLite's own
/// error names neither the path nor the cause.
pub fn check_sqlite_access(file: &Path) -> Option<Fault> {
    let files = ["", "-wal", "-shm"].map(|suffix| {
        let mut name = file.as_os_str().to_owned();
        name.push(suffix);
        PathBuf::from(name)
    });
    file.parent().map(Path::to_owned).into_iter().chain(files).find_map(|path| {
        let errno = rustix::fs::accessat(CWD, path.as_path(), Access::WRITE_OK, AtFlags::EACCESS).err()?;
        [Errno::ACCESS, Errno::ROFS].contains(&errno).then(|| data_dir_error(&path, &io::Error::from(errno)))
    })
}

/// Sets the umask so that new files are private. If the data lake's directory `lake` is outside `data` and open to group or
/// others, new files get the same access. The data directory stays protected by its own permissions.
pub fn set_umask(data: &Path, lake: &Path) {
    let lake = rebase_path(data, lake);
    let shared = if lake.starts_with(data) { 0 } else { fs::metadata(lake).map_or(0, |lake| lake.mode() & 0o077) };
    rustix::process::umask(Mode::from_raw_mode(0o077 & !shared));
}

/// Rewrites `path` to start with `folder` as written, if it is inside that folder once relative paths and symlinks are
/// resolved. For example, `/srv/data/inbox` becomes `data/inbox` if `folder` is `data` and resolves to `/srv/data`. Other paths
/// are returned unchanged.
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
    let (parent_mode, metadata) = (fs::metadata(folder)?.mode() & 0o777, file.metadata()?);
    let wanted = if metadata.is_dir() { parent_mode | (metadata.mode() & 0o7000) } else { parent_mode & 0o666 };
    if metadata.mode() & 0o7777 == wanted {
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
    if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        folder_in(parent)?;
    }
    match fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        result => result.and_then(|()| inherit_permissions(path)),
    }
}

/// Creates the private data directory, or removes group and other permissions from it and its direct children.
///
/// The drop folders under `inbox`, where source systems put files, keep their permissions. If other users write to them, the
/// data directory stays traversable but cannot be listed.
pub fn secure_data_dir(data: &Path, inbox: &Path) -> io::Result<()> {
    if !data.is_dir() {
        return fs::DirBuilder::new().recursive(true).mode(0o700).create(data);
    }
    let inbox = rebase_path(data, inbox);
    let needs_traversal = inbox.starts_with(data) && is_used_by_others(data, &inbox);
    restrict(data, if needs_traversal { 0o711 } else { 0o700 })?;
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

/// Returns whether a user other than the owner of `data` can write to `inbox` or one of its direct children, the folders where
/// source systems drop files.
fn is_used_by_others(data: &Path, inbox: &Path) -> bool {
    let Ok(owner) = fs::metadata(data).map(|metadata| metadata.uid()) else { return true };
    let others = |path: &Path| fs::metadata(path).is_ok_and(|one| one.uid() != owner || one.mode() & 0o022 != 0);
    others(inbox) || fs::read_dir(inbox).is_ok_and(|entries| entries.flatten().any(|entry| others(&entry.path())))
}

/// Removes the permission bits that are not in `allowed`. Files of another owner are left unchanged.
fn restrict(path: &Path, allowed: u32) -> io::Result<()> {
    let mode = fs::metadata(path)?.mode() & 0o7777;
    // Traversal for others is the only permission that may be added.
    let wanted = if allowed == 0o711 { (mode & !0o066) | 0o011 } else { mode & (allowed | 0o7000) };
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

/// Returns the first file under `folder` that other users can reach and read, skipping the `excluded` paths.
pub fn open_to_others(folder: &Path, excluded: &[&Path]) -> Option<PathBuf> {
    let excluded: Vec<PathBuf> = excluded.iter().map(|path| rebase_path(folder, path)).collect();
    let mut folders = vec![folder.to_owned()];
    let mut scanned = 0;
    while let Some(folder) = folders.pop() {
        let Ok(metadata) = fs::metadata(&folder) else { continue };
        if metadata.mode() & 0o011 == 0 || excluded.contains(&folder) {
            continue;
        }
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            scanned += 1;
            let Ok(metadata) = entry.metadata() else { continue };
            if metadata.is_dir() {
                folders.push(entry.path());
            } else if metadata.is_file() && metadata.mode() & 0o044 != 0 && !excluded.contains(&entry.path()) {
                return Some(entry.path());
            }
            if scanned > MAX_SCANNED_ENTRIES {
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
    let mut scanned = 0;
    while let Some(folder) = folders.pop_front() {
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten().take(MAX_SCANNED_ENTRIES - scanned) {
            scanned += 1;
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
    fn secure_data_dir_makes_data_private_and_leaves_inboxes() {
        let dir = tempfile::tempdir().unwrap();
        let (data, inbox) = (dir.path().join("data"), dir.path().join("data/inbox"));
        fs::create_dir_all(inbox.join("funeral")).unwrap();
        fs::create_dir_all(data.join("bus")).unwrap();
        fs::write(data.join("hub.db"), "").unwrap();
        for (path, bits) in [("hub.db", 0o644), ("bus", 0o755), ("inbox", 0o755), ("inbox/funeral", 0o755), ("", 0o755)] {
            set(&data.join(path), bits);
        }
        assert_eq!(open_to_others(&data, &[&inbox]), Some(data.join("hub.db")));
        secure_data_dir(&data, &inbox).unwrap();
        assert_eq!((mode(&data), mode(&data.join("hub.db")), mode(&data.join("bus"))), (0o700, 0o600, 0o700));
        assert_eq!(mode(&inbox), 0o755);
        // Another user submits files, so the path to the drop folder must stay traversable.
        set(&inbox.join("funeral"), 0o775);
        secure_data_dir(&data, &inbox).unwrap();
        assert_eq!((mode(&data), mode(&inbox.join("funeral"))), (0o711, 0o775));
        assert_eq!(open_to_others(&data, &[&inbox]), None);
    }

    /// `keys.toml` may be mounted read-only, so its permissions cannot be changed.
    #[test]
    fn read_only_mount_does_not_prevent_startup() {
        assert!(unless_read_only(Errno::ROFS.into()).is_ok());
        assert!(unless_read_only(Errno::IO.into()).is_err());
    }

    /// For example, `--data data` with `paths.inbox = "./data/inbox"` must not lock the senders out.
    #[test]
    fn recognises_the_inbox_however_its_path_is_written() {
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

    /// SQLite's own error names neither the path nor the cause.
    #[test]
    fn reports_the_path_of_an_unwritable_database() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("hub.db");
        assert!(check_sqlite_access(&file).is_none(), "a new hub has no file yet");
        set(dir.path(), 0o555);
        let checker = std::thread::spawn(move || {
            // Root can write anywhere, so drop to another user. The call fails harmlessly for other users.
            let _ = rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(65_534));
            check_sqlite_access(&file)
        });
        let fault = checker.join().unwrap().unwrap();
        assert_eq!((fault.code, fault.place.file.as_deref()), (NO_DATA, dir.path().to_str()));
        assert!(fault.to_string().contains("chown -R"), "{fault}");
    }

    /// After one `sudo civilhub serve --once`, the service cannot read its lake.
    #[test]
    fn warns_root_only_in_a_service_users_folder() {
        let dir = tempfile::tempdir().unwrap();
        let is_root = rustix::process::geteuid().is_root();
        for (owner, is_service) in [(0, false), (998, true), (1_000, false), (65_534, false)] {
            let chowned = std::os::unix::fs::chown(dir.path(), Some(owner), None).is_ok();
            for data in [dir.path().to_owned(), dir.path().join("data")] {
                assert_eq!(root_user_warning(&data).is_some(), is_root && chowned && is_service, "{owner}");
            }
        }
    }

    /// The doctor must notice a lake commit that the service cannot read.
    #[test]
    fn finds_files_left_by_root() {
        let dir = tempfile::tempdir().unwrap();
        let (lake, commit) = (dir.path().to_owned(), dir.path().join("person/1.json"));
        for (folder, bits) in [("", 0o777), ("person", 0o777), ("lost+found", 0o700)] {
            fs::create_dir_all(lake.join(folder)).unwrap();
            set(&lake.join(folder), bits);
        }
        fs::write(&commit, "").unwrap();
        set(&commit, 0o600);
        assert_eq!(left_by_root(&lake), None, "the file's creator can use it");
        let checker = std::thread::spawn(move || {
            let _ = rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(65_534));
            left_by_root(&lake)
        });
        assert_eq!(checker.join().unwrap(), rustix::process::geteuid().is_root().then_some(commit));
    }

    /// For example, `paths.inbox = "in"`.
    #[test]
    fn parent_of_a_bare_name_is_the_working_directory() {
        let folders = ["in", "in/funeral", "/"].map(|path| folder_of(Path::new(path)).and_then(Path::to_str));
        assert_eq!(folders, [Some("."), Some("in"), None]);
    }

    #[test]
    fn new_entries_inherit_the_folder_permissions() {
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
