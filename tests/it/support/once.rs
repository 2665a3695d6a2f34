//! What is made once for a whole run of the suite, by the first test that needs it.

use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    sync::LazyLock,
    time::Duration,
};

use super::unique;

/// A folder of an earlier run is of no use to anybody after this time.
const OLD: Duration = Duration::from_secs(3 * 3600);

/// Each test is a process of its own where the runner names its run.
static RUN: LazyLock<String> = LazyLock::new(|| env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| unique("run")));

/// The folder of this name, as `fill` has left it; who comes meanwhile waits.
pub fn folder(name: &str, fill: impl FnOnce(&Path)) -> PathBuf {
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::create_dir_all(&home).unwrap();
    let folder = home.join(RUN.as_str());
    let lock = File::create(home.join("lock")).unwrap();
    lock.lock().unwrap();
    if !folder.join("done").exists() {
        tidy(&home);
        fs::create_dir_all(&folder).unwrap();
        fill(&folder);
        File::create(folder.join("done")).unwrap();
    }
    folder
}

/// Runs the checks of a result. A second try is there for limits of time: once these have failed, they fail in every try of the test.
pub async fn without_second_try<T>(checks: impl Future<Output = T>) -> T {
    let Ok(test) = env::var("NEXTEST_TEST_NAME") else { return checks.await };
    let begun = folder("checks", |_| ()).join(test);
    assert!(!begun.exists(), "the result of an earlier try was wrong");
    File::create(&begun).unwrap();
    let found = checks.await;
    fs::remove_file(begun).unwrap();
    found
}

fn tidy(home: &Path) {
    for path in fs::read_dir(home).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()) {
        if path.metadata().unwrap().modified().unwrap().elapsed().is_ok_and(|age| age > OLD) {
            fs::remove_dir_all(path).unwrap();
        }
    }
}
