//! RabbitMQ: the one of the suite, or a private one that a test may kill, freeze and starve.

use std::{path::Path, time::Duration};

use tempfile::TempDir;
use tokio::{net::TcpStream, sync::OnceCell};

use super::{eventually, script, script_with, signal};

/// A broker for one test. It stops when the test ends or its process is killed.
pub struct Broker {
    dir: TempDir,
    url: String,
}

impl Broker {
    /// Starts a private broker, which takes about five seconds.
    pub async fn private() -> Self {
        Self::with(&[]).await
    }

    /// Starts a broker without any plugin.
    pub async fn bare() -> Self {
        Self::with(&[("CIVILHUB_RABBIT_PLUGINS", "")]).await
    }

    async fn with(variables: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let owner = std::process::id().to_string();
        let url = script_with("servers/rabbit.sh", &["up", &Self::home(&dir), &owner], variables).await;
        Self { dir, url }
    }

    /// URL of the broker of the suite: `CIVILHUB_TEST_AMQP`, or one that this process starts for all its tests.
    pub async fn shared() -> String {
        static SHARED: OnceCell<Broker> = OnceCell::const_new();
        match std::env::var("CIVILHUB_TEST_AMQP") {
            Ok(url) => url,
            Err(_) => SHARED.get_or_init(Self::private).await.url.clone(),
        }
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Starts a broker with an additional TLS port that requires a client certificate. Also returns that port's URL, without
    /// certificate paths.
    pub async fn secure(ca: &Path, certificate: &Path, key: &Path) -> (Self, String) {
        let reserved = super::reserved_port();
        let port = reserved.local_addr().unwrap().port();
        let lines = format!(
            "listeners.ssl.1 = 127.0.0.1:{port}\nssl_options.cacertfile = {}\nssl_options.certfile = {}\nssl_options.keyfile = {}\n\
             ssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = true\n",
            ca.display(),
            certificate.display(),
            key.display()
        );
        let broker = Self::with(&[("CIVILHUB_RABBIT_SETTINGS", lines.as_str())]).await;
        // The script waits for the plain port, which opens first.
        let listens = async || TcpStream::connect(("127.0.0.1", port)).await.is_ok();
        eventually(Duration::from_secs(60), "the broker speaks TLS", listens).await;
        (broker, format!("amqps://guest:guest@127.0.0.1:{port}/%2f"))
    }

    /// Makes the broker flush its directory of quorum queues. Otherwise it loses a queue that was declared just before a kill.
    pub async fn sync(&self) {
        self.ctl(&["eval", "[dets:sync(Table) || Table <- dets:all()], ok."]).await;
    }

    /// Kills the broker with SIGKILL.
    pub async fn kill(&self) {
        signal("-KILL", &self.process().await).await;
    }

    /// Starts it again after a kill.
    pub async fn start(&self) {
        script("servers/rabbit.sh", &["start", &Self::home(&self.dir)]).await;
    }

    /// Suspends the broker. Its sockets stay open, but nothing responds.
    pub async fn freeze(&self) {
        signal("-STOP", &self.process().await).await;
    }

    pub async fn thaw(&self) {
        signal("-CONT", &self.process().await).await;
    }

    /// Raises or clears the memory alarm.
    pub async fn alarm(&self, raised: bool) {
        let mark = if raised {
            ["set_vm_memory_high_watermark", "absolute", "1"]
        } else {
            ["set_vm_memory_high_watermark", "absolute", "1GiB"]
        };
        self.ctl(&mark).await;
    }

    /// Runs `rabbitmqctl`.
    pub async fn ctl(&self, arguments: &[&str]) -> String {
        let home = Self::home(&self.dir);
        script("servers/rabbit.sh", &[&["ctl", home.as_str()], arguments].concat()).await
    }

    async fn process(&self) -> String {
        script("servers/rabbit.sh", &["pid", &Self::home(&self.dir)]).await
    }

    fn home(dir: &TempDir) -> String {
        dir.path().join("rabbit").display().to_string()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/servers/rabbit.sh");
        let _ = std::process::Command::new(script).args(["down", &Self::home(&self.dir)]).status();
    }
}
