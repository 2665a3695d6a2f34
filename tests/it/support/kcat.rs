//! librdkafka's mock cluster, run and accessed through `kcat`.

use std::process::Stdio;

use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, Command},
};

pub struct MockKafka {
    pub broker: String,
    _cluster: Child,
}

impl MockKafka {
    pub async fn start() -> Self {
        // The cluster lives inside a producer that waits for input. Its first log line ends with the broker's address.
        let mut command = Command::new("kcat");
        command.args(["-P", "-b", "unused", "-t", "unused", "-X", "test.mock.num.brokers=1"]);
        let mut cluster = command.stdin(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let line = BufReader::new(cluster.stderr.as_mut().unwrap()).lines().next_line().await.unwrap().unwrap();
        Self { broker: line.rsplit(' ').next().unwrap().to_owned(), _cluster: cluster }
    }

    fn kcat(&self, topic: &str) -> Command {
        let mut command = Command::new("kcat");
        command.args(["-q", "-b", &self.broker, "-t", topic]).kill_on_drop(true);
        command
    }

    /// Produces one message for each line `key|value`. An empty value is a tombstone.
    pub async fn produce(&self, topic: &str, lines: &[String]) {
        let mut child = self.kcat(topic).args(["-P", "-Z", "-K", "|"]).stdin(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all((lines.join("\n") + "\n").as_bytes()).await.unwrap();
        assert!(child.wait().await.unwrap().success());
    }

    /// Returns the values of all messages in a topic.
    pub async fn consume(&self, topic: &str) -> Vec<String> {
        let output = self.kcat(topic).args(["-C", "-e", "-o", "beginning"]).output().await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
    }
}
