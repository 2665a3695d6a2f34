//! Finds a file whose decoding crashes the process, so that it is quarantined and does not crash every start.
//!
//! A hidden record in the drop folder exists for as long as a decoder runs on a file. A record that another process left behind
//! makes the file a suspect, but proves nothing: the process may have been killed, or another file may have exhausted the memory.
//! A suspect is quarantined only in two cases:
//!
//! - It crashes a [child process](super::probe) twice.
//! - It is held in memory, and the hub keeps dying while it holds the whole [budget](super::budget). This covers a container that
//!   is killed together with the child, and a file that fits into the child but not into the hub.

use std::{
    fs,
    io::{Read, Write},
    path::Path,
    pin::pin,
    sync::LazyLock,
    time::Duration,
};

use sha2::{Digest, Sha256};
use tokio_util::sync::CancellationToken;

use super::{
    DropFolder, Error, FileSource, NextFile, STEP_TIMEOUT, blocking, blocking_on_file,
    budget::BUDGET,
    database_error,
    folder::FileStamp,
    probe,
    state::{FilePosition, FileStage},
};
use errors::{Code, Fault};
use model::clock;

/// Decoding a file crashes the process.
const CRASHES: Code = Code::new(2102);

/// Crashes in a row after which a file is quarantined, in a process with a memory limit.
const CRASHES_WITH_LIMIT: u32 = 3;
/// The same without a memory limit, where a kill from outside is the more likely cause.
const CRASHES_WITHOUT_LIMIT: u32 = 10;

/// Identifies this process. The process id alone does not, because it is the same after every restart of a container.
static PROCESS: LazyLock<String> = LazyLock::new(|| format!("{}-{}", std::process::id(), clock::millis()));

/// One source object's attempt to decode one file, tracked by a hidden marker file in the drop folder.
#[derive(Clone)]
pub(super) struct Attempt {
    /// The drop folder, also for a file that is read from its archive.
    folder: DropFolder,
    /// The name of the record.
    name: String,
    /// How many processes in a row have died in this attempt.
    crashes: u32,
}

impl Attempt {
    fn new(folder: DropFolder, object: &str, digest: &str) -> Self {
        let hash = hex::encode(Sha256::digest(format!("{object} {digest}")));
        Self { folder, name: format!(".attempt-{}", &hash[..16]), crashes: 0 }
    }

    /// Sets the crash count from the marker file of an earlier attempt to decode this file, if there is one. A marker left by
    /// another process counts as one more crash.
    fn load(self) -> Self {
        let Ok((file, _)) = self.folder.open(&self.name) else { return self };
        let mut text = String::new();
        let _ = file.take(64).read_to_string(&mut text);
        let (process, previous) = text.split_once(' ').unwrap_or_default();
        Self { crashes: previous.parse::<u32>().unwrap_or_default().saturating_add(u32::from(process != *PROCESS)), ..self }
    }

    /// Writes the hidden marker file that shows that this process is decoding the file. A failure is only logged. It needs no
    /// sync, because the page cache outlives the process.
    fn record(&self) {
        // Remove first, so that a symlink planted by a sender is not followed.
        self.clear();
        let created = fs::File::create_new(self.folder.path().join(&self.name));
        // A full disk must not stop the reading.
        if let Err(error) = created.and_then(|mut file| file.write_all(format!("{} {}", *PROCESS, self.crashes).as_bytes())) {
            tracing::debug!(reason = %error.kind(), "cannot record the attempt to decode a file");
        }
    }

    fn clear(&self) {
        let _ = fs::remove_file(self.folder.path().join(&self.name));
    }
}

/// Removes the attempt's marker file when the decoder returns or panics.
struct AttemptGuard(Attempt);

impl AttemptGuard {
    fn begin(attempt: Option<Attempt>, stop: &CancellationToken) -> Option<Self> {
        attempt.filter(|_| !stop.is_cancelled()).inspect(Attempt::record).map(Self)
    }
}

impl Drop for AttemptGuard {
    fn drop(&mut self) {
        self.0.clear();
    }
}

impl FileSource {
    /// Prepares to decode a file by reserving memory for it. If an earlier process died on the file, first tests it in a child
    /// process.
    ///
    /// Returns `None` if decoding may start. Otherwise returns the result to use instead: the rejected file if it keeps
    /// crashing, or [`NextFile::Nothing`] if the hub is stopping.
    pub(super) async fn admit(&mut self, state: &FilePosition) -> Result<Option<NextFile>, Error> {
        let Some(stamp) = self.begin_attempt(&state.file, &state.digest).await? else { return Ok(None) };
        let needed = self.format.memory(stamp.written().0);
        let suspect = self.attempt.clone().filter(|attempt| attempt.crashes > 0);
        if !self.reserve(if suspect.is_some() && needed > 0 { BUDGET } else { needed }).await {
            return Ok(Some(NextFile::Nothing));
        }
        let Some(suspect) = suspect else { return Ok(None) };
        let (crashes, path) = (suspect.crashes, self.folder.path().join(&state.file));
        let record = move || {
            suspect.record();
            Ok(if has_memory_limit() { CRASHES_WITH_LIMIT } else { CRASHES_WITHOUT_LIMIT })
        };
        let max_crashes = blocking(self.folder.path(), STEP_TIMEOUT, record).await?;
        if needed == 0 || crashes < max_crashes {
            match self.waits.stop.run_until_cancelled(probe::crashes(&self.options, &path)).await {
                Some(true) => {}
                Some(false) => return Ok(None),
                None => return self.clear_attempt().await.map(|()| Some(NextFile::Nothing)),
            }
        }
        let mut state =
            FilePosition { stamp: stamp.text(), stage: FileStage::Refused, faults: vec![crash_fault()], ..state.clone() };
        // Its first rows are counted. If it is submitted again, they need new origins.
        if (state.member, state.row) != (0, 0) {
            self.history.record_interrupted(&state).await.map_err(|error| database_error(&error))?;
            state.turn += 1;
        }
        Ok(Some(NextFile::Rejected(state)))
    }

    /// Starts a decoding attempt on `file`, loading the crash count of earlier attempts with the same `key`, such as the file's
    /// digest. Returns the file's stamp (identity, size and times), or `None` if it cannot be read.
    pub(super) async fn begin_attempt(&mut self, file: &str, key: &str) -> Result<Option<FileStamp>, Error> {
        let attempt = self.attempts_in.clone().map(|folder| Attempt::new(folder, &self.history.object, key));
        let (folder, file) = (self.folder.clone(), file.to_owned());
        // The decoder reports a file that cannot be examined.
        let load = move || Ok((folder.stamp(&file).ok(), attempt.map(Attempt::load)));
        let (stamp, attempt) = blocking(self.folder.path(), STEP_TIMEOUT, load).await?;
        self.attempt = attempt;
        Ok(stamp)
    }

    /// Returns whether an earlier hub process died while decoding the current file.
    pub(super) fn has_crashed(&self) -> bool {
        self.attempt.as_ref().is_some_and(|attempt| attempt.crashes > 0)
    }

    /// Resets the current file's count of decoder crashes, because the file has produced a batch.
    pub(super) fn reset_crash_count(&mut self) {
        if let Some(attempt) = &mut self.attempt {
            attempt.crashes = 0;
        }
    }

    /// Runs the blocking decoder `work` on `file` with the timeout `limit`. A marker file exists while it runs, so that the
    /// next start can tell if the process died during decoding.
    pub(super) async fn decode<T: Send + 'static>(
        &mut self,
        file: &str,
        limit: Duration,
        work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let (attempt, stop, folder) = (self.attempt.clone(), self.waits.stop.clone(), self.folder.path().to_owned());
        let recorded = move || {
            let _recorded = AttemptGuard::begin(attempt, &stop);
            work()
        };
        let mut decoding = pin!(blocking_on_file(&folder, self.folder.file_identity(file), limit, recorded));
        if let Some(done) = self.waits.stop.run_until_cancelled(&mut decoding).await {
            return done;
        }
        // A hub that stops may exit before the decoder returns, and that is no crash.
        self.clear_attempt().await?;
        decoding.await
    }

    pub(super) async fn clear_attempt(&mut self) -> Result<(), Error> {
        self.update_record(self.attempt.clone(), Attempt::clear).await
    }

    /// If the file was rejected for crashing the process, resets its crash marker file to one crash. Should the same content be
    /// submitted again, a child process then tests it first. Does nothing for other files.
    pub(super) async fn keep_as_suspect(&mut self, state: &FilePosition) -> Result<(), Error> {
        let folder = self.attempts_in.clone().filter(|_| state.faults.iter().any(|fault| fault.code == CRASHES));
        let attempt = folder.map(|folder| Attempt::new(folder, &self.history.object, &state.digest));
        // A record without a process counts as one crash.
        let reset = |attempt: &Attempt| {
            attempt.clear();
            let _ = fs::File::create_new(attempt.folder.path().join(&attempt.name));
        };
        self.update_record(attempt, reset).await
    }

    async fn update_record(&mut self, attempt: Option<Attempt>, update: fn(&Attempt)) -> Result<(), Error> {
        let Some(attempt) = attempt else { return Ok(()) };
        let work = move || {
            update(&attempt);
            Ok(())
        };
        blocking(self.folder.path(), STEP_TIMEOUT, work).await
    }
}

fn crash_fault() -> Fault {
    Fault::new(CRASHES, "decoding the file crashes the process, probably for lack of memory")
        .hint("raise the memory limit or ask the sender to split the file, then put it back into the drop folder")
}

/// Whether a resource limit or a control group limits the memory of this process.
fn has_memory_limit() -> bool {
    let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
    // "No limit" is written as a word, or by cgroup v1 as a number near 2^63.
    let is_limit = |text: &str| {
        text.split_whitespace().next().and_then(|token| token.parse::<u64>().ok()).is_some_and(|bytes| bytes < 1 << 60)
    };
    let (limits, groups) = (read(Path::new("/proc/self/limits")), read(Path::new("/proc/self/cgroup")));
    let mut resources =
        limits.lines().filter_map(|line| line.strip_prefix("Max address space").or_else(|| line.strip_prefix("Max data size")));
    let paths = groups.lines().filter_map(|line| line.split_once(":/")).flat_map(|(_, group)| Path::new(group).ancestors());
    let root = Path::new("/sys/fs/cgroup");
    let mut files = paths
        .flat_map(|group| [root.join(group).join("memory.max"), root.join("memory").join(group).join("memory.limit_in_bytes")]);
    resources.any(is_limit) || files.any(|file| is_limit(&read(&file)))
}
