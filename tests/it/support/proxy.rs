//! A TCP proxy that misbehaves on demand, between a client and a real server.

use std::{net::SocketAddr, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::{broadcast, watch},
    task::JoinHandle,
    time::sleep,
};

/// The fault that applies to traffic in both directions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    None,
    /// Every piece of data waits this long.
    Latency(Duration),
    /// Limits the rate to this many bytes per second.
    Trickle(usize),
    /// Connections stay open and nothing gets through, until the fault is lifted.
    Blackhole,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cut {
    Reset,
    HalfClose,
    Silence,
}

/// Listens on a free port of the loopback.
pub struct Proxy {
    address: SocketAddr,
    fault: watch::Sender<Fault>,
    cut: broadcast::Sender<Cut>,
    task: JoinHandle<()>,
}

impl Proxy {
    /// Forwards to `server`, `host:port`.
    pub async fn start(server: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (fault, _) = watch::channel(Fault::None);
        let (cut, _) = broadcast::channel(4);
        let task = tokio::spawn(accept(listener, server.to_owned(), fault.clone(), cut.clone()));
        Self { address, fault, cut, task }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn set(&self, fault: Fault) {
        self.fault.send_replace(fault);
    }

    /// Resets every open connection; new ones are accepted.
    pub fn reset(&self) {
        let _ = self.cut.send(Cut::Reset);
    }

    /// Ends the server's direction of every open connection; the client's stays open.
    pub fn half_close(&self) {
        let _ = self.cut.send(Cut::HalfClose);
    }

    /// Silently drops all traffic of the open connections. New connections work.
    pub fn silence(&self) {
        let _ = self.cut.send(Cut::Silence);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
        self.reset();
    }
}

async fn accept(listener: TcpListener, server: String, fault: watch::Sender<Fault>, cut: broadcast::Sender<Cut>) {
    while let Ok((client, _)) = listener.accept().await {
        tokio::spawn(serve(client, server.clone(), fault.clone(), cut.clone()));
    }
}

async fn serve(mut client: TcpStream, server: String, fault: watch::Sender<Fault>, cut: broadcast::Sender<Cut>) {
    let Ok(mut server) = TcpStream::connect(server).await else { return };
    // Closing with a zero linger time sends a reset.
    client.set_zero_linger().unwrap();
    let (from_client, mut to_client) = client.split();
    let (from_server, mut to_server) = server.split();
    let up = pump(from_client, &mut to_server, fault.subscribe());
    let down = async {
        tokio::select! {
            () = pump(from_server, &mut to_client, fault.subscribe()) => {}
            () = wait_for_cut(cut.subscribe(), Cut::HalfClose) => {}
        }
        let _ = to_client.shutdown().await;
        std::future::pending::<()>().await;
    };
    tokio::select! {
        biased;
        () = wait_for_cut(cut.subscribe(), Cut::Silence) => wait_for_cut(cut.subscribe(), Cut::Reset).await,
        () = wait_for_cut(cut.subscribe(), Cut::Reset) => {}
        () = up => {}
        () = down => {}
    }
}

async fn wait_for_cut(mut cuts: broadcast::Receiver<Cut>, cut: Cut) {
    while cuts.recv().await != Ok(cut) {}
}

async fn pump(mut from: ReadHalf<'_>, to: &mut WriteHalf<'_>, mut fault: watch::Receiver<Fault>) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        let mut rest = &buffer[..length];
        while !rest.is_empty() {
            let now = *fault.borrow_and_update();
            let piece = match now {
                Fault::None => rest.len(),
                Fault::Latency(wait) => {
                    sleep(wait).await;
                    rest.len()
                }
                Fault::Trickle(bytes) => {
                    sleep(Duration::from_millis(100)).await;
                    (bytes / 10).clamp(1, rest.len())
                }
                Fault::Blackhole => {
                    if fault.changed().await.is_err() {
                        return;
                    }
                    continue;
                }
            };
            let (send, later) = rest.split_at(piece);
            if to.write_all(send).await.is_err() {
                return;
            }
            rest = later;
        }
    }
}

#[tokio::test]
async fn proxy_injects_the_requested_faults() {
    let echo = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = echo.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = echo.accept().await {
            tokio::spawn(async move {
                let (mut from, mut to) = socket.split();
                tokio::io::copy(&mut from, &mut to).await
            });
        }
    });
    let proxy = Proxy::start(&address).await;
    let mut client = TcpStream::connect(proxy.address()).await.unwrap();
    let mut byte = [0];
    client.write_all(b"a").await.unwrap();
    client.read_exact(&mut byte).await.unwrap();

    proxy.set(Fault::Blackhole);
    client.write_all(b"b").await.unwrap();
    assert!(tokio::time::timeout(Duration::from_millis(200), client.read_exact(&mut byte)).await.is_err());
    proxy.set(Fault::None);
    client.read_exact(&mut byte).await.unwrap();

    proxy.reset();
    assert_eq!(client.read(&mut byte).await.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}
