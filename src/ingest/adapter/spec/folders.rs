//! Discovers and loads all adapters in a directory, in parallel.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

use super::{AdapterSpec, program::CompileMode, unreadable};
use errors::Fault;
use settings::resources;

/// Stack size in bytes of the loader threads. It matches the main thread, because the VRL compiler is recursive.
const STACK_BYTES: usize = 8 << 20;
/// Maximum number of adapters loaded in parallel.
const MAX_THREADS: usize = 4;

/// The adapters that loaded, and the errors of those that did not.
type LoadedAdapters = (Vec<AdapterSpec>, Vec<Fault>);

/// Loads and compiles the adapter in every subfolder of `dir` that has an `adapter.toml`, in name order. Returns the adapters
/// that loaded and the errors of the others.
pub fn load_all(dir: &Path) -> LoadedAdapters {
    load_directory(dir, CompileMode::Eager)
}

/// Loads every adapter below `dir` like [`load_all`], but does not compile the mapping scripts. For callers that only list
/// adapters.
pub fn list_all(dir: &Path) -> LoadedAdapters {
    load_directory(dir, CompileMode::Lazy)
}

/// Loads only the adapters of the named source systems from `dir`. If no names are given or an adapter fails to load, loads all
/// adapters so that an error can list the available systems.
pub fn load_named(dir: &Path, systems: &[String], mode: CompileMode) -> LoadedAdapters {
    let folders: Vec<PathBuf> = systems.iter().collect::<BTreeSet<_>>().into_iter().map(|name| dir.join(name)).collect();
    let (specs, faults) = load_in_parallel(&folders, mode);
    if specs.is_empty() || !faults.is_empty() { load_directory(dir, mode) } else { (specs, faults) }
}

/// Returns whether a folder contains an adapter. An unreadable folder counts too, so that loading it reports the reason.
pub fn is_adapter(folder: &Path) -> bool {
    let file = folder.join("adapter.toml");
    let is_system_folder = folder.file_name().is_some_and(|name| name == "lost+found" || name.to_string_lossy().starts_with('.'));
    if is_system_folder { file.exists() } else { !files::text_file::is_missing(&file) }
}

fn load_directory(dir: &Path, mode: CompileMode) -> LoadedAdapters {
    let listed = fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = match listed {
        Ok(entries) => entries.into_iter().map(|entry| entry.path()),
        Err(error) => return (Vec::new(), vec![unreadable(dir, &error)]),
    };
    let mut folders: Vec<PathBuf> = entries.filter(|path| is_adapter(path)).collect();
    folders.sort();
    load_in_parallel(&folders, mode)
}

/// Loads the folders on several threads and returns the results in folder order.
fn load_in_parallel(folders: &[PathBuf], mode: CompileMode) -> LoadedAdapters {
    let (loaded, next): (Vec<OnceLock<_>>, _) = (folders.iter().map(|_| OnceLock::new()).collect(), AtomicUsize::new(0));
    let work = || {
        let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for index in indexes.take_while(|index| *index < folders.len()) {
            loaded[index].get_or_init(|| AdapterSpec::read(&folders[index], mode));
        }
    };
    thread::scope(|scope| {
        for _ in 1..resources::cores(MAX_THREADS).min(folders.len()) {
            // If spawning fails, the current thread does all the work.
            let _ = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work);
        }
        work();
    });
    let (mut specs, mut faults) = (Vec::new(), Vec::new());
    for result in loaded.into_iter().filter_map(OnceLock::into_inner) {
        match result {
            Ok(spec) => specs.push(spec),
            Err(errors) => faults.extend(errors),
        }
    }
    (specs, faults)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_an_unreadable_folder() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("README.md"), "").unwrap();
        for name in ["funeral", "lost+found", ".snapshot"] {
            // A symlink loop fails even for root, unlike missing permissions.
            std::os::unix::fs::symlink(name, dir.path().join(name)).unwrap();
        }
        let (specs, faults) = list_all(dir.path());
        assert_eq!((specs.len(), faults.len()), (0, 1));
    }
}
