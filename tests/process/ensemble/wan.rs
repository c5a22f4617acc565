//! A slow network between two sites on loopback: a relay in front of each port that the other site connects to.
//!
//! # Invariants
//! * Bytes arrive in order, each [`DELAY`] after it was sent. What is on its way when the network is cut is lost.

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

/// One way.
const DELAY: Duration = Duration::from_millis(20);

/// Where relayed connections come from. A caller at a member's own address would be called back there, past the relay.
const SOURCE: [u8; 4] = [127, 0, 0, 100];

#[derive(Default)]
struct State {
    cut: AtomicBool,
    carried: AtomicU64,
}

pub struct Wan {
    runtime: Runtime,
    state: Arc<State>,
}

impl Wan {
    pub fn new() -> Wan {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        Wan { runtime, state: Arc::default() }
    }

    /// Another port of the same host that leads to this one.
    pub fn relay(&self, host: &str, port: u16) -> u16 {
        let (target, front) = (SocketAddr::new(host.parse().expect("an address"), port), ports::free());
        let listener = self.runtime.block_on(TcpListener::bind((target.ip(), front))).expect("a free port");
        let state = Arc::clone(&self.state);
        self.runtime.spawn(async move {
            while let Ok((caller, _)) = listener.accept().await {
                tokio::spawn(connect(caller, target, Arc::clone(&state)));
            }
        });
        front
    }

    /// While it is cut nothing arrives, not even the end of a connection.
    pub fn cut(&self, cut: bool) {
        self.state.cut.store(cut, Relaxed);
    }

    /// Bytes that have arrived, in both directions.
    pub fn carried(&self) -> u64 {
        self.state.carried.load(Relaxed)
    }
}

async fn connect(caller: TcpStream, target: SocketAddr, state: Arc<State>) -> std::io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((SOURCE, 0).into())?;
    let called = socket.connect(target).await?;
    caller.set_nodelay(true).and(called.set_nodelay(true))?;
    let ((from_caller, to_caller), (from_called, to_called)) = (caller.into_split(), called.into_split());
    tokio::select! {
        () = carry(from_caller, to_called, &state) => Ok(()),
        () = carry(from_called, to_caller, &state) => Ok(()),
    }
}

async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, state: &State) {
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
