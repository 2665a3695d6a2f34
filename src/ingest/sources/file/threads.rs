//! Limits the blocking threads used per folder, since folders are often network shares that can hang.
//!
//! A timeout ends the wait but not the system call, so each retry on a hung share leaks a thread. The process has 512
//! blocking threads, which the embedded bus, the lake and DNS lookups also need. Each folder therefore gets only a few, and a
//! hung file only one.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::{sync::Semaphore, task::JoinError, time::error::Elapsed};
use tokio_util::sync::CancellationToken;

/// The process-wide thread permits per folder. They must outlive sources, because hung threads do.
static FOLDER_PERMITS: Mutex<BTreeMap<PathBuf, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());

/// For each file, a token for the call that has timed out. It is cancelled when the call returns.
static TIMED_OUT_CALLS: Mutex<BTreeMap<String, CancellationToken>> = Mutex::new(BTreeMap::new());

fn folder_semaphore(folder: &Path, most: usize) -> Arc<Semaphore> {
    let mut all = FOLDER_PERMITS.lock().unwrap_or_else(PoisonError::into_inner);
    Arc::clone(all.entry(folder.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(most))))
}

/// Runs `work` on one of a folder's `most` threads. The timeout includes the wait for a thread.
///
/// # Errors
/// The outer error is the timeout, after which the work may still complete. The inner error is a panic.
pub async fn run<T: Send + 'static>(
    folder: &Path,
    most: usize,
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Result<T, JoinError>, Elapsed> {
    let places = folder_semaphore(folder, most);
    let done = async move {
        let place = places.acquire_owned().await;
        let holding = move || {
            let _place = place;
            work()
        };
        tokio::task::spawn_blocking(holding).await
    };
    tokio::time::timeout(limit, done).await
}

/// Like [`run`], for work on one file. It first waits up to `limit` for an earlier call on that file that timed out, so that
/// retries do not take threads from other files.
pub(super) async fn run_on<T: Send + 'static>(
    file: String,
    folder: &Path,
    most: usize,
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Result<T, JoinError>, Elapsed> {
    let before = TIMED_OUT_CALLS.lock().unwrap_or_else(PoisonError::into_inner).get(&file).cloned();
    if let Some(before) = before {
        tokio::time::timeout(limit, before.cancelled()).await?;
    }
    let back = CancellationToken::new();
    let guard = back.clone().drop_guard();
    let guarded = move || {
        let _guard = guard;
        work()
    };
    let done = run(folder, most, limit, guarded).await;
    if done.is_err() {
        let mut late = TIMED_OUT_CALLS.lock().unwrap_or_else(PoisonError::into_inner);
        late.retain(|_, call| !call.is_cancelled());
        late.entry(file).or_insert(back);
    }
    done
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    const MOST: usize = 2;

    /// Every try took another thread, until none was left for anybody.
    #[tokio::test]
    async fn a_folder_that_hangs_keeps_few_threads_and_stops_no_other() {
        let (hangs, other, long) = (Path::new("hangs"), Path::new("other"), Duration::from_secs(60));
        let (share, begun) = (Arc::new(tokio::sync::Mutex::new(())), Arc::new(AtomicUsize::new(0)));
        let away = share.lock().await;
        for _ in 0..3 * MOST {
            let (share, begun) = (Arc::clone(&share), Arc::clone(&begun));
            let work = move || {
                begun.fetch_add(1, Ordering::Relaxed);
                drop(share.blocking_lock());
            };
            assert!(run(hangs, MOST, Duration::from_millis(10), work).await.is_err());
        }
        assert_eq!(run(other, MOST, long, || 1).await.unwrap().unwrap(), 1);
        drop(away);
        assert_eq!(run(hangs, MOST, long, || 2).await.unwrap().unwrap(), 2);
        assert!(begun.load(Ordering::Relaxed) <= MOST);
    }

    /// Its tries took all threads of its folder, and no other file was read.
    #[tokio::test]
    async fn a_file_that_hangs_stops_no_other_of_its_folder() {
        let (folder, long, share) = (Path::new("one hangs"), Duration::from_secs(60), Arc::new(tokio::sync::Mutex::new(())));
        let away = share.lock().await;
        for _ in 0..3 * MOST {
            let share = Arc::clone(&share);
            let work = move || drop(share.blocking_lock());
            assert!(run_on("a".to_owned(), folder, MOST, Duration::from_millis(10), work).await.is_err());
        }
        assert_eq!(run_on("b".to_owned(), folder, MOST, long, || 1).await.unwrap().unwrap(), 1);
        drop(away);
        assert_eq!(run_on("a".to_owned(), folder, MOST, long, || 2).await.unwrap().unwrap(), 2);
    }
}
