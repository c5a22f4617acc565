//! Simulates a wide-area network between two sites on loopback, by putting a relay in front of each port that
//! the other site connects to.
//!
//! A relay delivers bytes in order, [`DELAY`] after they were sent. Bytes that are in flight when the network
//! is cut are lost.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep_until};

use crate::support::ports;

/// The one-way delay between the sites.
const DELAY: Duration = Duration::from_millis(20);

/// The source address of relayed connections. If a connection came from a member's own address, the peer
/// would connect back to that address directly and bypass the relay.
const SOURCE: [u8; 4] = [127, 0, 0, 100];

#[derive(Default)]
struct LinkState {
    cut: AtomicBool,
    carried: AtomicU64,
}

pub struct Wan {
    runtime: Runtime,
    state: Arc<LinkState>,
}

impl Wan {
    pub fn new() -> Wan {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        Wan { runtime, state: Arc::default() }
    }

    /// Starts a relay to `host:port`. Returns the port on the same host where the relay listens.
    pub fn relay(&self, host: &str, port: u16) -> u16 {
        let target = SocketAddr::new(host.parse().expect("an address"), port);
        let front = ports::free();
        let listener = self.runtime.block_on(TcpListener::bind((target.ip(), front))).expect("a free port");
        let state = Arc::clone(&self.state);
        self.runtime.spawn(async move {
            while let Ok((caller, _)) = listener.accept().await {
                tokio::spawn(connect(caller, target, Arc::clone(&state)));
            }
        });
        front
    }

    /// Cuts or restores the network. While it is cut nothing is delivered, not even the closing of a
    /// connection.
    pub fn cut(&self, cut: bool) {
        self.state.cut.store(cut, Relaxed);
    }

    /// Returns the number of bytes delivered so far, in both directions together.
    pub fn bytes_delivered(&self) -> u64 {
        self.state.carried.load(Relaxed)
    }
}

async fn connect(caller: TcpStream, target: SocketAddr, state: Arc<LinkState>) -> std::io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((SOURCE, 0).into())?;
    let called = socket.connect(target).await?;
    caller.set_nodelay(true).and(called.set_nodelay(true))?;
    let ((from_caller, to_caller), (from_called, to_called)) = (caller.into_split(), called.into_split());
    tokio::select! {
        () = forward(from_caller, to_called, &state) => Ok(()),
        () = forward(from_called, to_caller, &state) => Ok(()),
    }
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, state: &LinkState) {
    let (sent, mut on_the_way) = tokio::sync::mpsc::channel(1024);
    let read = async move {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(read @ 1..) = from.read(&mut buffer).await
            && sent.send((Instant::now() + DELAY, buffer[..read].to_vec())).await.is_ok()
        {}
        drop(sent);
        std::future::pending().await
    };
    let write = async {
        while let Some((due, bytes)) = on_the_way.recv().await {
            sleep_until(due).await;
            if state.cut.load(Relaxed) || to.write_all(&bytes).await.is_err() {
                break;
            }
            state.carried.fetch_add(bytes.len() as u64, Relaxed);
        }
        while state.cut.load(Relaxed) {
            tokio::time::sleep(DELAY).await;
        }
    };
    tokio::select! { () = read => {}, () = write => {} }
}
