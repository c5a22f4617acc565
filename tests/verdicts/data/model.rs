//! A model of the tree, which is built only from the writes that were acknowledged.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper_cli::ensemble::walking::{Walk, WalkOptions};
use oxkeeper_core::types::{Acl, CreateMode, Id};

use crate::support::ensemble::group::SETTLE;
use crate::support::wait::eventually;
use crate::support::{Kind, Server, Spec, fourlw};

/// The znode that takes the writes which only fill the logs. The model leaves it out.
pub const FILLER: &str = "/filler";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Znode {
    data: Vec<u8>,
    acl: Vec<Acl>,
    version: i32,
}

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Model(BTreeMap<String, Znode>);

pub fn connect(address: &str) -> Blocking {
    let (session, _) = Blocking::start(ClientConfig::new(address).unwrap().timeout(SETTLE)).unwrap();
    session.wait_connected(SETTLE).unwrap();
    session
}

/// Runs `body` while another thread repeats `step`.
pub fn meanwhile<T>(mut step: impl FnMut() + Send, body: impl FnOnce() -> T) -> T {
    let is_done = AtomicBool::new(false);
    let deadline = Instant::now() + Duration::from_secs(300);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) && Instant::now() < deadline {
                step();
            }
        });
        let result = body();
        is_done.store(true, Ordering::Relaxed);
        result
    })
}

impl Model {
    /// Creates or changes a znode, and returns the zxid of that write.
    pub fn put(&mut self, session: &Blocking, path: &str, data: &[u8]) -> i64 {
        let client = session.client();
        if let Some(znode) = self.0.get_mut(path) {
            znode.data = data.to_vec();
            znode.version += 1;
            return session.wait(client.set(path, Some(data), -1)).unwrap().mzxid;
        }
        let reader = Acl { perms: 1, id: Id::new("ip", format!("127.0.1.{}", self.0.len() % 4).as_str()) };
        let acl = vec![Acl::open(), reader];
        session.wait(client.create(path, Some(data), &acl, CreateMode::Persistent)).unwrap();
        self.0.insert(path.to_owned(), Znode { data: data.to_vec(), acl, version: 0 });
        session.wait(client.exists(path, false)).unwrap().unwrap().czxid
    }

    pub fn delete_all(&mut self, session: &Blocking, top: &str) {
        for rest in self.below(top).0.keys().rev() {
            let path = format!("{top}{rest}");
            session.wait(session.client().delete(&path, -1)).unwrap();
            self.0.remove(&path);
        }
    }

    /// Returns the subtree `top`, with relative paths.
    pub fn below(&self, top: &str) -> Model {
        let relative =
            |(path, znode): (&String, &Znode)| Some((path.strip_prefix(top)?.to_owned(), znode.clone()));
        Model(self.0.iter().filter_map(relative).collect())
    }

    pub fn served_at(address: &str) -> Model {
        let session = connect(address);
        session.wait(session.client().sync("/")).unwrap();
        let mut walk = Walk::new(&session, "/", WalkOptions { data: true });
        let mut served = Model::default();
        while let Some(znode) = walk.step().unwrap() {
            if znode.path != "/" && !["/zookeeper", FILLER].iter().any(|top| znode.path.starts_with(top)) {
                let data = znode.data.unwrap_or_default().to_vec();
                served.0.insert(znode.path, Znode { data, acl: znode.acl, version: znode.stat.version });
            }
        }
        session.close();
        served
    }

    /// Returns whether a standalone server starts from `data`, and serves this tree.
    pub fn is_served_from(&self, data: &Path, lines: &[&str]) -> bool {
        let spec =
            lines.iter().fold(Spec::new().data_dir(data).cfg("preAllocSize=64"), |spec, line| spec.cfg(line));
        // `Server::start` would also expect `check` to predict the outcome, but that command reads no logs.
        let mut server = Server::launch(Kind::Oxkeeper, &spec).unwrap();
        eventually("the start ends", || fourlw::serves(server.port()) || server.process().ended().is_some());
        let is_served = server.process().ended().is_none() && Model::served_at(&server.address()) == *self;
        server.kill();
        is_served
    }
}
