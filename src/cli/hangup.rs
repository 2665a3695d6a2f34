//! SIGHUP handling. A closing terminal sends it to stop the hub, whereas `systemctl reload` and logrotate expect the hub to
//! keep running.

use std::io::{IsTerminal, stderr, stdin};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// A listener that receives SIGHUP from the moment it is created.
pub(super) struct Hangup {
    signal: Option<Signal>,
    /// Whether the process was started on a terminal. Checked at startup, because a closed terminal is no longer detected as
    /// one.
    pub has_terminal: bool,
}

impl Hangup {
    /// Starts listening for SIGHUP, unless the process ignores that signal, as under `nohup`. Installing a handler in that case
    /// would let the signal kill child processes.
    pub fn listen() -> Self {
        let ignored = std::fs::read_to_string("/proc/self/status").is_ok_and(|status| is_ignored(&status));
        let signal = if ignored { None } else { signal(SignalKind::hangup()).ok() };
        Self { signal, has_terminal: stdin().is_terminal() || stderr().is_terminal() }
    }

    /// Waits for the next SIGHUP. Never returns if the signal is ignored.
    pub async fn next(&mut self) {
        if let Some(signal) = &mut self.signal
            && signal.recv().await.is_some()
        {
            return;
        }
        std::future::pending::<()>().await;
    }
}

/// Returns whether `/proc/self/status` shows SIGHUP as ignored. SIGHUP is the lowest bit of the `SigIgn` mask.
fn is_ignored(status: &str) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_nohup_from_other_ignored_signals() {
        let ignores = |mask: &str| is_ignored(&format!("SigBlk:\t0000000000000001\nSigIgn:\t{mask}\n"));
        assert_eq!(["0000000000001001", "0000000000001006", ""].map(ignores), [true, false, false]);
    }
}
