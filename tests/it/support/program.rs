//! Runs the binary as a child process and inspects its output, log and memory.
#![allow(dead_code, reason = "every test file uses its part")]

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    time::{Duration, Instant},
};

use serde_json::Value;

/// The binary under test.
pub const PROGRAM: &str = env!("CARGO_BIN_EXE_civilhub");

/// A command of the binary that runs in the repository's folder, with its adapters, schemas and partners.
pub fn command(arguments: &[&str]) -> Command {
    command_of(PROGRAM.as_ref(), arguments)
}

/// The binary for timing tests: `CIVILHUB_BIN` if set, because the binary under test is barely optimised.
pub fn optimised() -> PathBuf {
    std::env::var_os("CIVILHUB_BIN").map_or_else(|| PROGRAM.into(), PathBuf::from)
}

/// A command of the optimised binary.
pub fn measured(arguments: &[&str]) -> Command {
    command_of(optimised().as_os_str(), arguments)
}

fn command_of(program: &OsStr, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    // Ignore the settings of a developer's own hub.
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("CIVILHUB__") || name == "CIVILHUB_CONFIG") {
        command.env_remove(name);
    }
    command.args(arguments).current_dir(env!("CARGO_MANIFEST_DIR")).stdin(Stdio::null());
    command
}

/// The exit code and output of a finished command.
pub struct CommandOutput {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self { code: output.status.code(), stdout: text(&output.stdout), stderr: text(&output.stderr) }
    }
}

/// Runs the binary to completion.
pub fn run(arguments: &[&str]) -> CommandOutput {
    command(arguments).output().unwrap().into()
}

/// Runs the binary and fails the test unless it exits with this code.
pub fn expect(code: i32, arguments: &[&str]) -> CommandOutput {
    let done = run(arguments);
    assert_eq!(done.code, Some(code), "{arguments:?}\n{}\n{}", tail(&done.stdout), tail(&done.stderr));
    done
}

/// The JSON that a command prints, with `--data`.
pub fn json(data: &Path, arguments: &[&str]) -> Value {
    let done = expect(0, &[arguments, &["--data", data.to_str().unwrap()]].concat());
    serde_json::from_str(&done.stdout).unwrap_or_else(|error| panic!("{arguments:?}: {error}\n{}", tail(&done.stdout)))
}

/// The columns of `civilhub books` for each system, summed over all days.
pub fn books(data: &Path) -> BTreeMap<String, BTreeMap<String, i64>> {
    let mut books: BTreeMap<String, BTreeMap<String, i64>> = BTreeMap::new();
    // With a running hub the queue depths are up to a second old, so a transient gap may cause exit code 1.
    let done = run(&["books", "-o", "json", "--data", data.to_str().unwrap()]);
    let printed: Value = serde_json::from_str(&done.stdout).unwrap_or_else(|error| panic!("{error}: {}", tail(&done.stderr)));
    for row in printed["rows"].as_array().unwrap() {
        let line = books.entry(row["system"].as_str().unwrap().to_owned()).or_default();
        for (name, number) in row.as_object().unwrap() {
            if let Some(number) = number.as_i64() {
                *line.entry(name.clone()).or_default() += number;
            }
        }
    }
    books
}

/// Every dead letter.
pub fn dead(data: &Path) -> Vec<Value> {
    json(data, &["dead", "list", "--limit", "1000000", "-o", "json"]).as_array().unwrap().clone()
}

fn tail(text: &str) -> &str {
    let from = text.len().saturating_sub(2_000);
    (from..text.len()).find_map(|at| text.get(at..)).unwrap_or(text)
}

/// The binary running in the background. It is killed on drop.
pub struct Running {
    child: Child,
    log: PathBuf,
}

impl Running {
    /// Starts the command. Standard error goes to `log` and standard output to `<log>.out`.
    pub fn start(mut command: Command, log: &Path) -> Self {
        let file = |path: &Path| std::fs::File::create(path).unwrap();
        let child = command.stdout(file(&log.with_extension("out"))).stderr(file(log)).spawn().unwrap();
        Self { child, log: log.to_owned() }
    }

    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap()).into_owned()
    }

    pub fn stdout(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.log.with_extension("out")).unwrap()).into_owned()
    }

    pub fn is_alive(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// Waits for `prefix` to appear in the log or output, and returns the text from there to the next white space.
    pub fn wait_for(&mut self, prefix: &str, limit: Duration) -> String {
        let started = Instant::now();
        loop {
            let text = self.log() + &self.stdout();
            if let Some((_, after)) = text.split_once(prefix)
                && let Some(end) = after.find(char::is_whitespace)
            {
                return after[..end].to_owned();
            }
            assert!(self.is_alive(), "the program ended: {}", tail(&text));
            assert!(started.elapsed() < limit, "no `{prefix}` within {limit:?}: {}", tail(&text));
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Peak resident memory in MiB, as the kernel reports it.
    pub fn high_water_mib(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let kib = |name: &str| {
            let line = status.lines().find(|line| line.starts_with(name)).unwrap();
            line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap()
        };
        // Exclude the binary's code, which is several times larger in a debug build.
        (kib("VmHWM:") - kib("RssFile:")) / 1024
    }

    /// Sends SIGTERM, waits, and returns the exit code.
    pub fn stop(mut self) -> Option<i32> {
        // The id of a process that has exited may have been reused.
        if self.is_alive() {
            let _ = Command::new("kill").args(["-TERM", &self.child.id().to_string()]).status();
        }
        let started = Instant::now();
        while started.elapsed() < Duration::from_secs(40) {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status.code();
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        panic!("the program does not stop: {}", tail(&self.log()));
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
