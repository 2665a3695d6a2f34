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

fn folder_semaphore(folder: &Path, max_threads: usize) -> Arc<Semaphore> {
    let mut all = FOLDER_PERMITS.lock().unwrap_or_else(PoisonError::into_inner);
    Arc::clone(all.entry(folder.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(max_threads))))
}

/// Runs blocking `work` on one of a folder's `max_threads` threads, with the timeout `limit`. The timeout includes the wait for
/// a thread.
///
/// # Errors
/// The outer error is the timeout, after which the work may still complete. The inner error is a panic.
pub async fn run<T: Send + 'static>(
    folder: &Path,
    max_threads: usize,
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Result<T, JoinError>, Elapsed> {
    let permits = folder_semaphore(folder, max_threads);
    let done = async move {
        let permit = permits.acquire_owned().await;
        let holding = move || {
            let _permit = permit;
            work()
        };
        tokio::task::spawn_blocking(holding).await
    };
    tokio::time::timeout(limit, done).await
}

/// Runs blocking `work` for one file on a folder's threads, like [`run`]. It first waits up to `limit` for an earlier call on
/// that `file` that timed out, so that retries do not take threads from other files.
pub(super) async fn run_on<T: Send + 'static>(
    file: String,
    folder: &Path,
    max_threads: usize,
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Result<T, JoinError>, Elapsed> {
    let previous = TIMED_OUT_CALLS.lock().unwrap_or_else(PoisonError::into_inner).get(&file).cloned();
    if let Some(previous) = previous {
        tokio::time::timeout(limit, previous.cancelled()).await?;
    }
    let returned = CancellationToken::new();
    let guard = returned.clone().drop_guard();
    let guarded = move || {
        let _guard = guard;
        work()
    };
    let done = run(folder, max_threads, limit, guarded).await;
    if done.is_err() {
        let mut timed_out = TIMED_OUT_CALLS.lock().unwrap_or_else(PoisonError::into_inner);
        timed_out.retain(|_, call| !call.is_cancelled());
        timed_out.entry(file).or_insert(returned);
    }
    done
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    const MAX_THREADS: usize = 2;

    /// Without the limit, every retry would leak another thread.
    #[tokio::test]
    async fn hung_folder_uses_few_threads_and_blocks_no_other_folder() {
        let (hangs, other, long) = (Path::new("hangs"), Path::new("other"), Duration::from_secs(60));
        let (share, begun) = (Arc::new(tokio::sync::Mutex::new(())), Arc::new(AtomicUsize::new(0)));
        let hang = share.lock().await;
        for _ in 0..3 * MAX_THREADS {
            let (share, begun) = (Arc::clone(&share), Arc::clone(&begun));
            let work = move || {
                begun.fetch_add(1, Ordering::Relaxed);
                drop(share.blocking_lock());
            };
            assert!(run(hangs, MAX_THREADS, Duration::from_millis(10), work).await.is_err());
        }
        assert_eq!(run(other, MAX_THREADS, long, || 1).await.unwrap().unwrap(), 1);
        drop(hang);
        assert_eq!(run(hangs, MAX_THREADS, long, || 2).await.unwrap().unwrap(), 2);
        assert!(begun.load(Ordering::Relaxed) <= MAX_THREADS);
    }

    /// Its retries must not take all the threads of its folder.
    #[tokio::test]
    async fn hung_file_blocks_no_other_file_in_its_folder() {
        let (folder, long, share) = (Path::new("one hangs"), Duration::from_secs(60), Arc::new(tokio::sync::Mutex::new(())));
        let hang = share.lock().await;
        for _ in 0..3 * MAX_THREADS {
            let share = Arc::clone(&share);
            let work = move || drop(share.blocking_lock());
            assert!(run_on("a".to_owned(), folder, MAX_THREADS, Duration::from_millis(10), work).await.is_err());
        }
        assert_eq!(run_on("b".to_owned(), folder, MAX_THREADS, long, || 1).await.unwrap().unwrap(), 1);
        drop(hang);
        assert_eq!(run_on("a".to_owned(), folder, MAX_THREADS, long, || 2).await.unwrap().unwrap(), 2);
    }
}
