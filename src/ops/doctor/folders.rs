//! Checks the hub's folders: free space, permissions, and use by another process.

use std::{
    fs::{self, File},
    io::Write,
    os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use super::{Category::Disk, Check, Finding, Status};
use errors::Code;
use files::permissions;
use settings::{BusKind, Config};

/// A file system of the hub is almost full.
pub const LITTLE_SPACE: Code = Code::new(8251);
/// A folder of the hub cannot be written.
pub const NOT_WRITABLE: Code = Code::new(8252);
/// Another process is using the data folder.
pub const IN_USE: Code = Code::new(8253);

/// Other users of the machine can read the hub's files.
pub const OPEN_FILES: Code = Code::new(8254);

/// Free bytes below which the check fails. A batch, a lake compaction or a journal needs this much.
const MIN_FREE_BYTES: u64 = 256 << 20;
/// Free bytes below which the check warns.
const WARN_FREE_BYTES: u64 = 2 << 30;

pub(super) fn checks(config: &Config, pre: bool) -> Vec<Check> {
    let mut folders = vec![("data folder", config.hub.data.clone()), ("inbox", config.inbox())];
    folders.extend(lake_folder(config).map(|folder| ("lake", folder)));
    if let Some(file) = settings::sqlite::file(&config.store_url()) {
        folders.push(("database folder", file.parent().map(Path::to_owned).unwrap_or_default()));
    }
    if config.archive_after().is_some() && !config.archive_url().contains("://") {
        folders.push(("archive", PathBuf::from(config.archive_url())));
    }
    // Check it separately, because it may be a symlink or a mount on another disk.
    if config.bus.kind == BusKind::Embedded && config.bus_dir().symlink_metadata().is_ok() {
        folders.push(("bus folder", config.bus_dir()));
    }
    let (data, inbox, keys) = (config.hub.data.clone(), config.inbox(), config.key_file());
    let (data_dir, lake) = (data.clone(), lake_folder(config).unwrap_or_default());
    let mut checks = vec![
        Check::local(Disk, "the folders", move || inspect(&folders)),
        Check::local(Disk, "the file permissions", move || check_permissions(&data, &inbox, &keys)),
        Check::local(Disk, "files owned by root", move || root_ownership(&data_dir, &lake)),
    ];
    if config.bus.kind == BusKind::Embedded {
        let (lock, listen) = (config.bus_dir().join("lock"), config.http.listen.clone());
        checks.push(Check::new(Disk, "the lock of the data folder", 20, async move {
            let is_responding = !pre && super::http::is_hub_listening(&listen).await;
            locked(&lock, is_responding)
        }));
    }
    checks
}

/// Returns the data lake's local folder, given as a path or a `file://` URL. Returns `None` for remote storage.
pub fn lake_folder(config: &Config) -> Option<PathBuf> {
    let root = config.lake_url();
    if !root.contains("://") {
        return Some(PathBuf::from(root));
    }
    url::Url::parse(&root).ok().filter(|url| url.scheme() == "file")?.to_file_path().ok()
}

fn inspect(folders: &[(&str, PathBuf)]) -> Vec<Finding> {
    let (mut findings, mut seen) = (Vec::new(), Vec::new());
    for (name, folder) in folders {
        let Some(nearest) = existing(folder) else { continue };
        findings.extend(writable(name, folder, &nearest));
        let Ok(meta) = nearest.metadata() else { continue };
        if !seen.contains(&meta.dev()) {
            seen.push(meta.dev());
            findings.push(free_space(name, &nearest));
        }
    }
    findings
}

/// Warns if other users can read the hub's data files. The key file has its own check.
fn check_permissions(data: &Path, inbox: &Path, keys: &Path) -> Vec<Finding> {
    let open = permissions::open_to_others(data, &[inbox, keys]);
    let finding = |file: PathBuf| {
        let message = format!("every user on this machine can read `{}` and the files next to it", file.display());
        let hint = format!("restart the hub, which removes these permissions, or run `chmod -R go= {}`", data.display());
        Finding::warn(Disk, OPEN_FILES, message, hint)
    };
    open.map(finding).into_iter().collect()
}

/// Warns if `civilhub doctor` runs as root, which says nothing about the service user's permissions, or if root owns files in
/// the data lake's folder. These are only warnings, because root's files there need not belong to the hub.
fn root_ownership(data: &Path, lake: &Path) -> Vec<Finding> {
    let is_root =
        permissions::root_user_warning(data).map(|fault| Finding { status: Status::Warn, ..Finding::fault(Disk, &fault) });
    let left = permissions::left_by_root(lake).map(|path| {
        let message = format!("`{}` in the lake belongs to root, and this user cannot use it", path.display());
        let hint = format!("make the hub's user the owner of `{}` and its contents (`chown -R`)", lake.display());
        Finding::warn(Disk, NOT_WRITABLE, message, hint)
    });
    is_root.into_iter().chain(left).collect()
}

/// Returns the folder or its nearest existing ancestor.
pub(super) fn existing(folder: &Path) -> Option<PathBuf> {
    let absolute = std::path::absolute(folder).ok()?;
    absolute.ancestors().find(|path| path.symlink_metadata().is_ok()).map(Path::to_owned)
}

/// Returns a failed finding if `folder` is not writable. It writes a probe file into `nearest`, the folder or its nearest
/// existing ancestor, because permissions do not reveal a read-only file system.
fn writable(name: &str, folder: &Path, nearest: &Path) -> Option<Finding> {
    let fail = |reason: String| {
        let message = format!("the {name} `{}` cannot be written: {reason}", folder.display());
        Some(Finding::fail(
            Disk,
            NOT_WRITABLE,
            message,
            "give the hub's user write permission there, or choose another folder (`hub.data`, `paths.inbox`, `lake.url`, \
             `retention.archive`)",
        ))
    };
    let Ok(meta) = nearest.metadata() else { return fail("it is a broken symlink".to_owned()) };
    if !meta.is_dir() {
        return fail(format!("`{}` is not a folder", nearest.display()));
    }
    // Check the mode too: root can write regardless, but the service user cannot.
    if meta.permissions().mode() & 0o222 == 0 {
        return fail("no user has write permission".to_owned());
    }
    let probe = nearest.join(format!(".civilhub-doctor-{}", std::process::id()));
    let written = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&probe)
        .and_then(|mut file| file.write_all(b"doctor").and_then(|()| file.sync_all()));
    let _ = fs::remove_file(&probe);
    match written {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists && error.kind() != std::io::ErrorKind::StorageFull => {
            fail(error.kind().to_string())
        }
        _ => None,
    }
}

fn free_space(name: &str, path: &Path) -> Finding {
    let hint = "free up space or use a larger disk: the hub accepts no data that it cannot store";
    let Ok(stat) = rustix::fs::statvfs(path) else {
        return Finding::warn(Disk, LITTLE_SPACE, format!("cannot determine the free space of the {name}"), hint);
    };
    let free = stat.f_bavail.saturating_mul(stat.f_frsize);
    let message = format!("{} MiB are free for the {name} `{}`", free >> 20, path.display());
    if free < MIN_FREE_BYTES {
        return Finding::fail(Disk, LITTLE_SPACE, format!("{message}, less than {} MiB", MIN_FREE_BYTES >> 20), hint);
    }
    if stat.f_files > 0 && stat.f_ffree.saturating_mul(100) < stat.f_files {
        return Finding::fail(
            Disk,
            LITTLE_SPACE,
            format!("the file system of the {name} has room for {} more files", stat.f_ffree),
            hint,
        );
    }
    if free < WARN_FREE_BYTES {
        return Finding::warn(Disk, LITTLE_SPACE, message, hint);
    }
    Finding::ok(Disk, message)
}

/// Returns a finding on whether another process holds `lock`, the lock file of the embedded bus, which only one process may
/// use. A held lock is a failure. It is only a warning if a hub answers on the configured listen address (`is_responding`),
/// because that may be this hub.
fn locked(lock: &Path, is_responding: bool) -> Finding {
    let Ok(file) = File::open(lock) else { return Finding::ok(Disk, "no process is using the data folder") };
    if file.try_lock().is_ok() {
        return Finding::ok(Disk, "no process is using the data folder");
    }
    let holder = holder(&file);
    if holder.as_deref() == Some(std::process::id().to_string().as_str()) {
        return Finding::ok(Disk, "only this hub is using the data folder");
    }
    let holder = holder.map(|pid| format!(" (process {pid})")).unwrap_or_default();
    let message = format!("a hub{holder} is using the data folder, so a second hub cannot start on it");
    if is_responding {
        return Finding::warn(
            Disk,
            IN_USE,
            message,
            "this is fine if it is this hub. Otherwise stop it, or give this hub another `hub.data`",
        );
    }
    Finding::fail(Disk, IN_USE, message, "stop the other hub, or give this one another `hub.data`")
}

/// Returns the ID of the process that holds the file's lock, from `/proc/locks`.
fn holder(file: &File) -> Option<String> {
    let inode = format!(":{}", file.metadata().ok()?.ino());
    let locks = fs::read_to_string("/proc/locks").ok()?;
    let line = locks
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>())
        .find(|parts| parts.get(5).is_some_and(|at| at.ends_with(&inode)))?;
    line.get(4).map(|pid| (*pid).to_owned()).filter(|pid| pid != "-1")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_a_bus_folder_whose_disk_is_missing() {
        let data = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(data.path().join("volume"), data.path().join("bus")).unwrap();
        let config = Config::load(None, Some(data.path())).unwrap();
        let findings = checks(&config, true).remove(0).run().await.findings;
        assert!(findings.iter().any(|finding| finding.code == NOT_WRITABLE && finding.message.contains("bus folder")));
    }

    #[tokio::test]
    async fn reports_an_unwritable_archive_only_if_archiving_is_enabled() {
        let data = tempfile::tempdir().unwrap();
        fs::create_dir(data.path().join("archive")).unwrap();
        fs::set_permissions(data.path().join("archive"), fs::Permissions::from_mode(0o555)).unwrap();
        let mut config = Config::load(None, Some(data.path())).unwrap();
        for age in [None, Some(std::time::Duration::from_secs(90))] {
            config.retention.ledger = age;
            let findings = checks(&config, true).remove(0).run().await.findings;
            let is_reported =
                findings.iter().any(|finding| finding.code == NOT_WRITABLE && finding.message.contains("the archive"));
            assert_eq!(is_reported, age.is_some(), "{findings:?}");
        }
    }

    #[tokio::test]
    async fn a_lake_with_a_file_url_is_checked_as_a_folder() {
        let data = tempfile::tempdir().unwrap();
        fs::create_dir(data.path().join("the lake")).unwrap();
        fs::set_permissions(data.path().join("the lake"), fs::Permissions::from_mode(0o555)).unwrap();
        let mut config = Config::load(None, Some(data.path())).unwrap();
        config.lake.url = format!("file://{}/the%20lake", data.path().display());
        let findings = checks(&config, true).remove(0).run().await.findings;
        assert!(findings.iter().any(|finding| finding.code == NOT_WRITABLE && finding.message.contains("the lake")));
        config.lake.url = "s3://bucket/lake".to_owned();
        assert_eq!(lake_folder(&config), None);
    }
}
