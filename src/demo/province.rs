//! Generates the demo province's legacy exports once, and copies them to the adapters' drop folders.

use std::{fs, io, path::Path};

use model::clock;
use simulate::{Options, Summary};

/// The file whose presence shows that the exports are complete.
const COMPLETE: &str = "truth/summary.json";

/// Systems that drop files.
const FILES: [&str; 10] = [
    "funeral",
    "senior-allowance",
    "fund-payment",
    "disclosure",
    "veterans-placement",
    "veterans-benefit",
    "tekun",
    "assist-oversight",
    "rural-welfare",
    "grassroots-registry",
];

/// Writes the exports of a simulated province under `dir` and returns their summary, or `None` if an earlier run with the same
/// `persons` and `seed` already wrote them. `progress` receives the number of persons generated so far.
pub async fn write(
    dir: &Path,
    persons: u64,
    seed: u64,
    progress: &(dyn Fn(u64) + Send + Sync),
) -> Result<Option<Summary>, simulate::Error> {
    let stamp = dir.join(format!("persons-{persons}-seed-{seed}"));
    if stamp.is_file() && dir.join(COMPLETE).is_file() {
        return Ok(None);
    }
    // The summary is written last. If it is missing, an earlier run was killed while writing, and its output was never read.
    if dir.join("truth").is_dir() && !dir.join(COMPLETE).is_file() {
        fs::remove_dir_all(dir).map_err(simulate::Error::file(dir))?;
    }
    let options = Options { persons, seed, out: dir.to_owned(), today: clock::today() };
    let summary = simulate::write(&options, progress).await?;
    // Write the stamp last, because it marks the province as complete.
    let _ = fs::write(stamp, "");
    Ok(Some(summary))
}

/// Copies the exports of file-based systems into their drop folders. Each file is renamed into place only when it is
/// complete.
pub fn copy_to_inbox(dir: &Path, inbox: &Path) -> io::Result<()> {
    for system in FILES {
        if !dir.join(system).is_dir() {
            continue;
        }
        let folder = inbox.join(system);
        fs::create_dir_all(&folder)?;
        for entry in fs::read_dir(dir.join(system))? {
            let entry = entry?;
            let name = entry.file_name();
            let done = folder.join(".done").join(&name);
            if folder.join(&name).exists() || done.exists() || folder.join(".quarantine").join(&name).exists() {
                continue;
            }
            let temp = folder.join(format!(".{}.tmp", name.to_string_lossy()));
            fs::copy(entry.path(), &temp)?;
            fs::rename(&temp, folder.join(&name))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn rewrites_exports_left_incomplete_by_a_killed_run() {
        let data = tempfile::tempdir().unwrap();
        let dir = data.path().join("province");
        fs::create_dir_all(dir.join("truth")).unwrap();
        fs::write(dir.join("truth/faults.csv"), "system,obj").unwrap();
        assert!(write(&dir, 1, 1, &|_| ()).await.unwrap().is_some());
        assert!(write(&dir, 1, 1, &|_| ()).await.unwrap().is_none());
        // A different seed must not replace complete exports, because the hub may have read them.
        assert!(write(&dir, 1, 2, &|_| ()).await.is_err());
    }
}
