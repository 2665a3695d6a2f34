//! Fixtures that are created once per run of the suite, by the first test that needs them.

use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    sync::LazyLock,
    time::Duration,
};

use super::unique;

/// Folders of earlier runs are removed after this time.
const MAX_AGE: Duration = Duration::from_secs(3 * 3600);

/// The id of this run. Nextest starts a process per test, so it provides a shared id.
static RUN: LazyLock<String> = LazyLock::new(|| env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| unique("run")));

/// Returns the folder with this name, calling `fill` on first use. Concurrent callers wait.
pub fn folder(name: &str, fill: impl FnOnce(&Path)) -> PathBuf {
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::create_dir_all(&home).unwrap();
    let folder = home.join(RUN.as_str());
    let lock = File::create(home.join("lock")).unwrap();
    lock.lock().unwrap();
    if !folder.join("done").exists() {
        remove_old_runs(&home);
        fs::create_dir_all(&folder).unwrap();
        fill(&folder);
        File::create(folder.join("done")).unwrap();
    }
    folder
}

/// Runs correctness checks. Test retries exist only for timeouts, so once these checks have failed, they fail in every retry.
pub async fn without_retry<T>(checks: impl Future<Output = T>) -> T {
    let Ok(test) = env::var("NEXTEST_TEST_NAME") else { return checks.await };
    let marker = folder("checks", |_| ()).join(test);
    assert!(!marker.exists(), "the result of an earlier try was wrong");
    File::create(&marker).unwrap();
    let result = checks.await;
    fs::remove_file(marker).unwrap();
    result
}

fn remove_old_runs(home: &Path) {
    for path in fs::read_dir(home).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()) {
        if path.metadata().unwrap().modified().unwrap().elapsed().is_ok_and(|age| age > MAX_AGE) {
            fs::remove_dir_all(path).unwrap();
        }
    }
}
