//! Checks the lake's storage: an object store, or a folder that supports commits.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use super::{Category::Disk, Check, Finding, folders, proxy};
use errors::Code;
use settings::Config;

/// The file system of the lake has no hard links.
pub const NO_LINKS: Code = Code::new(8255);

const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn check(config: &Config) -> Check {
    if let Some(folder) = folders::lake_folder(config) {
        return Check::local(Disk, "the lake", move || match lake::check_folder_name(&folder) {
            Some(fault) => vec![Finding::fault(Disk, &fault)],
            None => links(&folder.to_string_lossy(), |from, to| fs::hard_link(from, to)),
        });
    }
    let (root, access) = (config.lake_url(), lake::access(|name| config.variable(name)));
    Check::new(Disk, "the lake", 20, async move {
        let finding = match lake::probe_storage(&root, &access, TIMEOUT).await {
            Ok(()) => Finding::ok(Disk, "the lake's object store accepts writes and does not overwrite existing objects"),
            Err(error) => Finding::fault(Disk, &error.fault()),
        };
        let proxied = lake::endpoint(&access).and_then(|address| proxy::proxy_warning(Disk, "the lake's object store", address));
        proxied.into_iter().chain([finding]).collect::<Vec<_>>()
    })
}

/// Returns a failed finding if the data lake's folder does not support hard links, which it tests with `link`. A commit enters
/// the table log through a hard link, which fails if another writer was first. Write permission is covered by another check.
fn links(folder: &str, link: impl Fn(&Path, &Path) -> io::Result<()>) -> Vec<Finding> {
    let Some(nearest) = folders::existing(Path::new(folder)) else { return Vec::new() };
    let name = |part: &str| -> PathBuf { nearest.join(format!(".civilhub-doctor-{part}-{}", std::process::id())) };
    let (file, linked) = (name("file"), name("link"));
    // Use mode 0600, or the concurrent permissions check would warn about this file.
    let tried = File::options().write(true).create_new(true).mode(0o600).open(&file).map(|_| link(&file, &linked));
    let _ = (fs::remove_file(&file), fs::remove_file(&linked));
    let Ok(Err(error)) = tried else { return Vec::new() };
    let message =
        format!("the lake `{folder}` is on a file system without hard links ({}), so commits are impossible", error.kind());
    vec![Finding::fail(Disk, NO_LINKS, message, "choose a folder on a local disk or NFS, or an object store (`lake.url`)")]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_a_folder_without_hard_links() {
        let dir = tempfile::tempdir().unwrap();
        let lake = dir.path().join("lake");
        let check_with = |link: fn(&Path, &Path) -> io::Result<()>| links(lake.to_str().unwrap(), link);
        assert!(check_with(|from, to| fs::hard_link(from, to)).is_empty());
        // FAT and some Windows shares return this error.
        let found = check_with(|_, _| Err(io::ErrorKind::PermissionDenied.into()));
        assert_eq!((found.len(), found[0].code), (1, NO_LINKS));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "the probe files are removed");
    }

    /// Otherwise the concurrent permissions check would warn about the probe file.
    #[test]
    fn probe_files_are_owner_only() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let found = links(dir.path().to_str().unwrap(), |from, to| {
            fs::hard_link(from, to)?;
            assert_eq!(files::permissions::open_to_others(dir.path(), &[]), None);
            Ok(())
        });
        assert!(found.is_empty());
    }
}
