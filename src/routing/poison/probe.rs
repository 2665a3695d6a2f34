//! Runs suspected poison messages in a child process, so that a crash does not take down the hub.

use std::{path::PathBuf, process::Stdio, time::Duration};

use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::Command,
    time::timeout,
};

/// Timeout for one record in the child process. A record that hangs also counts as a poison message.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// The command that starts the probe: this binary with the hidden `probe` subcommand and the same configuration.
#[derive(Debug, Clone)]
pub struct ProbeCommand {
    pub program: PathBuf,
    pub arguments: Vec<String>,
    /// Timeout for one record. See [`PROBE_TIMEOUT`].
    pub limit: Duration,
}

impl ProbeCommand {
    /// Returns the indexes of the message bodies that crash the child. If the child cannot start, no message is blamed.
    pub async fn try_all(&self, bodies: &[&[u8]]) -> Vec<usize> {
        let mut fatal = Vec::new();
        let mut next = 0;
        while next < bodies.len() {
            match self.count_survived(&bodies[next..]).await {
                Some(survived) if next + survived < bodies.len() => {
                    next += survived;
                    // Require a second crash, because memory pressure or a stalled machine can also end a child.
                    if self.count_survived(&bodies[next..=next]).await == Some(0) {
                        fatal.push(next);
                    }
                    next += 1;
                }
                _ => break,
            }
        }
        fatal
    }

    /// Feeds the message bodies in order to a new child process. Returns how many it processed before it died or timed out, or
    /// `None` if it did not start.
    async fn count_survived(&self, bodies: &[&[u8]]) -> Option<usize> {
        let mut child = Command::new(&self.program)
            .args(&self.arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            // Use a separate process group. A terminal signals the whole group, and the hub would blame a record for the
            // child's death while finishing its batch.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .ok()?;
        let (mut input, output) = (child.stdin.take()?, child.stdout.take()?);
        let mut answers = BufReader::new(output).lines();
        // The child prints `ready` after loading its configuration. A crash before that says nothing about any record.
        let first = timeout(PROBE_TIMEOUT * 6, answers.next_line()).await.ok()?.ok()??;
        if first != "ready" {
            return None;
        }
        for (index, body) in bodies.iter().enumerate() {
            let line = [hex::encode(body).as_bytes(), b"\n"].concat();
            // Treat a child that stops reading or answering as crashed.
            let exchange = async {
                input.write_all(&line).await?;
                input.flush().await?;
                answers.next_line().await
            };
            if !matches!(timeout(self.limit, exchange).await, Ok(Ok(Some(_)))) {
                return Some(index);
            }
        }
        Some(bodies.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise Ctrl-C or a closed terminal would kill the child, and a good record would be parked.
    #[tokio::test]
    async fn child_runs_in_its_own_process_group() {
        let script =
            "echo ready; read body; read pid name state parent group rest </proc/$$/stat; [ $group = $pid ] && echo well";
        let child =
            ProbeCommand { program: "sh".into(), arguments: vec!["-c".to_owned(), script.to_owned()], limit: PROBE_TIMEOUT };
        assert_eq!(child.count_survived(&[b"a".as_slice()]).await, Some(1));
    }
}
