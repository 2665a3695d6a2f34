//! Decodes a suspect file in a child process, `civilhub probe --file`, which inherits the limits of the hub.

use std::{
    fs::{self, File},
    io::{self, Read, Write},
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::Stdio,
};

use tokio::{io::AsyncWriteExt, process::Command};

use super::{VERIFY_TIMEOUT, parse_file_options};
use formats::sidecar::FolderFile;

/// The child prints this before it decodes. A death before that says nothing about the file.
const READY: &[u8] = b"ready\n";

/// `SIGHUP`, `SIGINT` and `SIGTERM`, with which a service manager stops all processes of the hub.
const STOP_SIGNALS: [i32; 3] = [1, 2, 15];

/// Returns whether decoding `file` with the format `options` kills two child processes in a row. A single crash may be caused
/// by an unrelated resource shortage. A timeout, or a child that cannot start, gives `false`.
pub(super) async fn crashes(options: &toml::Table, file: &Path) -> bool {
    for _ in 0..2 {
        if !matches!(tokio::time::timeout(VERIFY_TIMEOUT, Box::pin(kills_child(options, file))).await, Ok(Ok(true))) {
            return false;
        }
    }
    true
}

async fn kills_child(options: &toml::Table, file: &Path) -> io::Result<bool> {
    // The name of a file may be that of a person, so it is not passed as an argument.
    let request = serde_json::to_vec(&(file, options.to_string()))?;
    let mut child = Command::new(std::env::current_exe()?)
        .args(["probe", "--file"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    if let Some(mut input) = child.stdin.take() {
        input.write_all(&request).await?;
    }
    let output = child.wait_with_output().await?;
    Ok(output.stdout == READY && output.status.signal().is_some_and(|signal| !STOP_SIGNALS.contains(&signal)))
}

/// Runs in the child process that tests a file for decoder crashes: reads the file's path and format options as JSON from
/// `request`, writes `READY` to `output`, then decodes the file and discards its rows.
///
/// # Errors
/// The request is invalid, or the file cannot be opened.
pub fn run(request: impl Read, mut output: impl Write) -> io::Result<()> {
    let (path, options): (PathBuf, String) = serde_json::from_reader(request)?;
    let files = options.parse().ok().and_then(|options| parse_file_options(&options).ok());
    let format = files.ok_or(io::ErrorKind::InvalidInput)?.format;
    let open = || File::open(&path).map(|file| FolderFile::new(file, path.clone()));
    let (mut first, second) = (open()?, open()?);
    // When memory runs out, the kernel must kill this process and not the hub.
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    output.write_all(READY)?;
    output.flush()?;
    if let Ok(mut rows) = format.verify(&mut first).and_then(|_| format.rows(Box::new(second))) {
        while rows.next().is_some() {}
    }
    Ok(())
}
