//! Checks the folder of an embedded bus for current and past corruption without opening it.

use std::{
    fs::File,
    path::{Path, PathBuf},
};

use super::{
    prepare::lacks_its_journal,
    storage::{entries, lacks_a_file},
    swap_in_place::{DAMAGED_PREFIX, damaged_name},
};

/// Describes a missing file or empty journal in the embedded bus folder `dir`, or returns `None` if there is no such damage.
/// Corruption inside a file shows only when the bus reads it.
pub fn damage(dir: &Path) -> Option<&'static str> {
    if lacks_its_journal(dir).unwrap_or(false) {
        return Some("its journal is missing or empty");
    }
    lacks_a_file(dir).then_some("a file is missing")
}

/// Returns the traces of earlier corruption in or next to the folder: damaged bus folders, and marker files for truncated or
/// missing journals.
pub fn traces(dir: &Path) -> Vec<PathBuf> {
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let mut traces = Vec::new();
    for start in [dir.with_extension(DAMAGED_PREFIX), dir.join(DAMAGED_PREFIX)] {
        let siblings = start.parent().and_then(|folder| entries(folder).ok()).unwrap_or_default();
        traces.extend(siblings.into_iter().filter(|path| name(path).starts_with(&name(&start))));
    }
    traces
}

/// Creates a timestamped marker file in the bus folder `dir`, as evidence of corruption that leaves no damaged folder behind.
/// Logs are short-lived, and `civilhub tap` has none. The file is empty, so that it works on a full disk.
pub(super) fn write_damage_marker(dir: &Path) {
    // Ignore a failure, because the bus works without the marker.
    let _ = File::create(dir.join(damaged_name()).with_extension("note"));
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{
        Bus, Topology,
        embedded::{EmbeddedBus, salvage},
    };

    async fn declare_and_close(bus: &EmbeddedBus) {
        bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
        bus.close().await;
    }

    /// Corruption must stay visible after the log is gone, even if the journal is empty.
    #[tokio::test]
    async fn corruption_leaves_exactly_one_trace() {
        let cases: [(&str, Option<&[u8]>, bool); 5] = [
            ("0.jnl", Some(b""), true),
            ("0.jnl", Some(&[0; 100]), true),
            ("0.jnl", None, true),
            ("0.jnl", Some(b"\xffFJL\x03"), false),
            ("version", None, true),
        ];
        for (file, bytes, is_detected) in cases {
            let data = tempfile::tempdir().unwrap();
            let dir = data.path().join("bus");
            let state = || (damage(&dir).is_some(), traces(&dir).len());
            assert_eq!(state(), (false, 0));
            declare_and_close(&salvage::open(&dir).unwrap()).await;
            assert_eq!(state(), (false, 0));
            fs::remove_file(dir.join(file)).unwrap();
            if let Some(bytes) = bytes {
                fs::write(dir.join(file), bytes).unwrap();
            }
            assert_eq!(state(), (is_detected, 0), "{file} {bytes:?}");
            for _ in 0..2 {
                declare_and_close(&salvage::open(&dir).unwrap()).await;
                assert_eq!(state(), (false, 1), "{file} {bytes:?}");
            }
        }
    }
}
