//! A RabbitMQ cluster of three nodes that a test may kill and partition.

use std::collections::BTreeMap;

use tempfile::TempDir;

use super::{script, signal};

/// A cluster for one test. It stops when the test ends or its process is killed.
pub struct Cluster {
    dir: TempDir,
    /// The AMQP ports of the nodes.
    ports: Vec<u16>,
}

impl Cluster {
    /// Starts a cluster, which takes about fifteen seconds.
    pub async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let owner = std::process::id().to_string();
        let printed = script("servers/rabbit_cluster.sh", &["up", &home(&dir), &owner]).await;
        let ports: Vec<u16> = printed.lines().map(|port| port.parse().unwrap()).collect();
        assert_eq!(ports.len(), 3);
        Self { dir, ports }
    }

    /// Creates a vhost and returns its URL with all nodes.
    pub async fn vhost(&self, name: &str) -> String {
        self.ctl(1, &["add_vhost", name]).await;
        self.ctl(1, &["set_permissions", "-p", name, "guest", ".*", ".*", ".*"]).await;
        let nodes: Vec<String> = self.ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        format!("amqp://guest:guest@{}/{name}", nodes.join(","))
    }

    /// Removes a vhost with its queues.
    pub async fn delete_vhost(&self, vhost: &str) {
        self.ctl(1, &["delete_vhost", vhost]).await;
    }

    /// Returns the node with the most clients, counted from 1. Node `via` is queried and must be alive.
    pub async fn in_use(&self, via: usize) -> Option<usize> {
        let mut clients: BTreeMap<usize, usize> = BTreeMap::new();
        for name in self.ctl(via, &["list_connections", "name"]).await.lines() {
            let node_port = name.rsplit(':').next().and_then(|port| port.trim().parse::<u16>().ok());
            let node = node_port.and_then(|node_port| self.ports.iter().position(|port| *port == node_port));
            if let Some(node) = node {
                *clients.entry(node + 1).or_default() += 1;
            }
        }
        clients.into_iter().max_by_key(|(_, count)| *count).map(|(node, _)| node)
    }

    /// Makes every node flush its directory of quorum queues. Otherwise a node that is killed right after a queue was declared
    /// would restart without its replica.
    pub async fn sync(&self) {
        for node in 1..=3 {
            self.script("eval", node, &["[dets:sync(Table) || Table <- dets:all()], ok."]).await;
        }
    }

    /// Kills a node with SIGKILL.
    pub async fn kill(&self, node: usize) {
        signal("-KILL", &self.script("pid", node, &[]).await).await;
    }

    /// Starts a node again after a kill, and waits until it takes connections.
    pub async fn restart(&self, node: usize) {
        self.script("start", node, &[]).await;
    }

    /// Partitions a node from the others by changing its Erlang cookie for them.
    pub async fn isolate(&self, node: usize) {
        let cut = "[begin erlang:set_cookie(N, parted), erlang:disconnect_node(N) end || N <- nodes(), not lists:prefix(\"rabbitmqcli\", atom_to_list(N))], ok.";
        self.script("eval", node, &[cut]).await;
    }

    /// Reconnects an isolated node.
    pub async fn heal(&self, node: usize) {
        let others: Vec<String> = (1..=3).filter(|other| *other != node).map(|other| format!("\"{other}\"")).collect();
        let heal = format!(
            "[begin [$c, _ | Rest] = atom_to_list(node()), N = list_to_atom([$c | M] ++ Rest), erlang:set_cookie(N, erlang:get_cookie()), net_adm:ping(N) end || M <- [{}]].",
            others.join(", ")
        );
        self.script("eval", node, &[&heal]).await;
    }

    /// The number of running nodes that a node sees, including itself.
    pub async fn seen_by(&self, node: usize) -> usize {
        let count = self.script("eval", node, &["length([N || N <- [node() | nodes()], rabbit:is_running(N)])."]).await;
        count.trim().parse().unwrap_or_default()
    }

    /// Whether a node takes no connections.
    pub async fn is_closed(&self, node: usize) -> bool {
        tokio::net::TcpStream::connect(("127.0.0.1", self.ports[node - 1])).await.is_err()
    }

    async fn ctl(&self, node: usize, arguments: &[&str]) -> String {
        self.script("ctl", node, arguments).await
    }

    async fn script(&self, verb: &str, node: usize, more: &[&str]) -> String {
        script("servers/rabbit_cluster.sh", &[&[verb, home(&self.dir).as_str(), node.to_string().as_str()], more].concat()).await
    }
}

fn home(dir: &TempDir) -> String {
    dir.path().join("cluster").display().to_string()
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/servers/rabbit_cluster.sh");
        let _ = std::process::Command::new(script).args(["remove", &home(&self.dir)]).status();
    }
}
