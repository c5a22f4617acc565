//! A client that keeps creating znodes with Chinese names and data, so that every kind of leader logs such
//! transactions while every kind of follower applies them.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use oxkeeper::client::{Blocking, ClientError};
use oxkeeper_core::error::Code;
use oxkeeper_core::types::{Acl, CreateMode};

use super::tree::connect;

const PARENT: &str = "/数据";
const PAUSE: Duration = Duration::from_millis(50);

pub struct ChineseWriter {
    /// The thread stops when this is dropped.
    running: Sender<()>,
    thread: JoinHandle<Result<usize, String>>,
}

fn path(number: usize) -> String {
    format!("{PARENT}/节点-{number}")
}

fn data(number: usize) -> Vec<u8> {
    format!("第{number}个值").into_bytes()
}

fn create(session: &Blocking, path: &str, data: &[u8]) -> Result<String, ClientError> {
    session.wait(session.client().create(path, Some(data), &[Acl::open()], CreateMode::Persistent))
}

impl ChineseWriter {
    pub fn start(servers: &str) -> Result<ChineseWriter, String> {
        let session = connect(servers)?;
        create(&session, PARENT, b"").map_err(|e| e.to_string())?;
        let (running, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            let mut written = 0;
            while stopped.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                match create(&session, &path(written), &data(written)) {
                    // The znode exists if the reply to the previous attempt was lost.
                    Ok(_) | Err(ClientError::Refused { code: Code::NodeExists, .. }) => written += 1,
                    Err(
                        ClientError::ConnectionLost(_)
                        | ClientError::Unreachable(_)
                        | ClientError::Refused { code: Code::ConnectionLoss, .. },
                    ) => {}
                    Err(e) => return Err(format!("{}: {e}", path(written))),
                }
            }
            session.close();
            Ok(written)
        });
        Ok(ChineseWriter { running, thread })
    }

    /// Returns the number of znodes that were created. Fails if the session has expired.
    pub fn stop(self) -> Result<usize, String> {
        drop(self.running);
        self.thread.join().expect("the writer does not panic")
    }
}

/// Verifies that the member at `address` has the first `written` znodes, with their data.
pub fn verify(address: &str, written: usize) -> Result<(), String> {
    let session = connect(address)?;
    session.wait(session.client().sync(PARENT)).map_err(|e| format!("{address}: {e}"))?;
    for number in 0..written {
        match session.wait(session.client().get(&path(number), false)) {
            Ok((Some(found), _)) if found == data(number) => {}
            other => return Err(format!("{address}: {}: {other:?}", path(number))),
        }
    }
    session.close();
    Ok(())
}
