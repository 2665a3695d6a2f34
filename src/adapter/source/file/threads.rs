//! Threads for work in folders that others write to, which are often shares of another machine.
//!
//! A time limit ends the wait and not the call: while a share hangs, every try leaves a thread behind. The process has 512 of them,
//! and the embedded bus, the lake and the look-up of names need them too. So each folder gets only a few, and a file that hangs
//! one of them.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::{sync::Semaphore, task::JoinError, time::error::Elapsed};
use tokio_util::sync::CancellationToken;

/// By folder, for the whole process: threads that hang outlast the source that started them.
static PLACES: Mutex<BTreeMap<PathBuf, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());

/// By file, the call that has run out of time; cancelled when it has come back.
static LATE: Mutex<BTreeMap<String, CancellationToken>> = Mutex::new(BTreeMap::new());

fn places(folder: &Path, most: usize) -> Arc<Semaphore> {
    let mut all = PLACES.lock().unwrap_or_else(PoisonError::into_inner);
    Arc::clone(all.entry(folder.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(most))))
}

/// Does work on one of the `most` threads of a folder. The wait for one is part of the time limit.
///
/// # Errors
/// The time is over, though the work may still be done; or, inside, it panicked.
pub async fn run<T: Send + 'static>(
    folder: &Path,
    most: usize,
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Result<T, JoinError>, Elapsed> {
    let places = places(folder, most);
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

/// The same for work on one file. It first waits, as long again, for a call on that file that has run out of time: or each try would
/// take another thread from the other files.
pub(super) async fn run_on<T: Send + 'static>(
    file: String,
    folder: &Path,
    most: usize,
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Result<T, JoinError>, Elapsed> {
    let before = LATE.lock().unwrap_or_else(PoisonError::into_inner).get(&file).cloned();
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
        let mut late = LATE.lock().unwrap_or_else(PoisonError::into_inner);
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
