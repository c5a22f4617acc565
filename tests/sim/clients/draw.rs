//! Draws a client's next request from the client's own random generator.
//!
//! The clients work on a small set of znodes, so that they often conflict: the *registers* `/r0`, `/r1` and
//! so on, ephemerals under `/e`, sequential znodes under `/q`, and the pair `/left` and `/right`. The data of
//! each random write is unique, so a value that is read identifies the write that stored it.

use super::{Client, RequestKind, WatchKind};
use crate::heap::Time;
use oxkeeper_core::proto::{AddWatchMode, CreateKind, MultiOp, OpCode, Request};
use oxkeeper_core::types::Acl;

/// The mix of requests in a run.
#[derive(Clone, Copy, Debug)]
pub struct Mix {
    /// The percentage of requests that are writes.
    pub writes: u64,
    /// The percentage of reads that set a watch.
    pub watches: u64,
    /// The number of registers that the clients compete for.
    pub registers: u64,
}

impl Client {
    /// Draws a request and returns its frame. `floor` is the highest zxid that has been acknowledged to any
    /// client.
    pub fn draw_request(&mut self, mix: &Mix, floor: i64, now: Time) -> Vec<u8> {
        match self.rng.below(100) < mix.writes {
            true => self.write(mix, floor, now),
            false => self.read(mix, floor, now),
        }
    }

    /// Draws a request for a member in read-only mode. One in six is a write, which the member must reject.
    pub fn draw_read_only_request(&mut self, mix: &Mix, floor: i64, now: Time) -> Vec<u8> {
        match self.rng.below(6) {
            0 => {
                let step = self.rng.below(6);
                self.create_base_znode(step, floor, now)
            }
            _ => self.read(&Mix { watches: 0, ..*mix }, floor, now),
        }
    }

    fn register(&mut self, mix: &Mix) -> String {
        format!("/r{}", self.rng.below(mix.registers.max(1)))
    }

    fn read(&mut self, mix: &Mix, floor: i64, now: Time) -> Vec<u8> {
        let path = self.register(mix);
        let watch = self.rng.below(100) < mix.watches;
        let (op, request, ask) = match self.rng.below(20) {
            0..=9 => {
                let ask = RequestKind::Get { path: path.clone(), watch };
                (OpCode::GetData, Request::GetData { path: path.into(), watch }, ask)
            }
            10..=13 => {
                let path = if self.rng.below(2) == 0 { "/left".to_owned() } else { path };
                let ask = RequestKind::Exists { path: path.clone(), watch };
                (OpCode::Exists, Request::Exists { path: path.into(), watch }, ask)
            }
            14..=16 => {
                let path = ["/q", "/e"][self.rng.below(2) as usize].to_owned();
                let ask = RequestKind::Children { path: path.clone(), watch };
                let request = Request::GetChildren { path: path.into(), watch, with_stat: true };
                (OpCode::GetChildren2, request, ask)
            }
            17 if mix.watches > 0 => {
                let (mode, kind) = match self.rng.below(2) {
                    0 => (AddWatchMode::Persistent, WatchKind::Persistent),
                    _ => (AddWatchMode::PersistentRecursive, WatchKind::Recursive),
                };
                let ask = RequestKind::AddWatch { path: path.clone(), kind };
                (OpCode::AddWatch, Request::AddWatch { path: path.into(), mode }, ask)
            }
            _ => (OpCode::Sync, Request::Sync { path: path.into() }, RequestKind::Sync),
        };
        self.frame(op, &request, ask, floor, now)
    }

    fn write(&mut self, mix: &Mix, floor: i64, now: Time) -> Vec<u8> {
        self.writes_drawn += 1;
        let value = format!("{}-{}", self.number, self.writes_drawn).into_bytes();
        let path = self.register(mix);
        let data: Option<&[u8]> = Some(&value);
        let acl = vec![Acl::open()];
        let (path, request) = match self.rng.below(100) {
            0..=49 => {
                let known = self.versions.get(&path).copied();
                let version = if self.rng.below(3) == 0 { known.unwrap_or(-1) } else { -1 };
                (path.clone(), Request::SetData { path: path.into(), data, version })
            }
            50..=59 => {
                let flags = 0;
                (
                    path.clone(),
                    Request::Create { kind: CreateKind::Create, path: path.into(), data, acl, flags },
                )
            }
            60..=69 => {
                let path = format!("/e/{}-{}", self.number, self.rng.below(3));
                let flags = 1;
                (
                    path.clone(),
                    Request::Create { kind: CreateKind::Create, path: path.into(), data, acl, flags },
                )
            }
            70..=74 => match self.owned.len() < 8 {
                true => {
                    let path = "/q/n-".to_owned();
                    let kind = CreateKind::Create;
                    let flags = 2;
                    (path.clone(), Request::Create { kind, path: path.into(), data, acl, flags })
                }
                false => self.delete_own(),
            },
            75..=79 => self.delete_own(),
            80..=83 => (path.clone(), Request::Delete { path: path.into(), version: -1 }),
            84..=86 => {
                let acl = vec![Acl::open(), Acl::read_only()];
                (path.clone(), Request::SetAcl { path: path.into(), acl, version: -1 })
            }
            87 => {
                let path = ["/q", "/e"][self.rng.below(2) as usize].to_owned();
                let kind = CreateKind::Create;
                (path.clone(), Request::Create { kind, path: path.into(), data, acl, flags: 0 })
            }
            88 if self.rng.below(8) == 0 => {
                return self.frame(
                    OpCode::CloseSession,
                    &Request::CloseSession,
                    RequestKind::Close,
                    floor,
                    now,
                );
            }
            _ => ("/left".to_owned(), self.twins(&path, &value)),
        };
        let op = op_of(&request);
        let ask = RequestKind::Write { op, path };
        // The request is encoded separately because it borrows the local `value`.
        let owned: Vec<u8> = body(op, &request);
        self.raw(op, &owned, ask, floor, now)
    }

    /// Returns a request that deletes one of the client's own sequential or ephemeral znodes.
    fn delete_own<'a>(&mut self) -> (String, Request<'a>) {
        let path = match self.owned.is_empty() {
            true => format!("/e/{}-{}", self.number, self.rng.below(3)),
            false => self.owned.remove(0),
        };
        (path.clone(), Request::Delete { path: path.into(), version: -1 })
    }

    /// Returns a multi that creates or deletes both `/left` and `/right`. It may also check or set
    /// `register`. If only one of the two znodes ever exists, the multi was not atomic.
    fn twins<'a>(&mut self, register: &str, value: &'a [u8]) -> Request<'a> {
        let delete = self.rng.below(2) == 0;
        let mut ops = Vec::new();
        if self.rng.below(3) == 0 {
            let version = self.versions.get(register).copied().unwrap_or(0);
            let request = Request::Check { path: register.to_owned().into(), version };
            ops.push(MultiOp { op: OpCode::Check, request });
        }
        for twin in ["/left", "/right"] {
            let request = match delete {
                true => Request::Delete { path: twin.into(), version: -1 },
                false => Request::Create {
                    kind: CreateKind::Create,
                    path: twin.into(),
                    data: Some(value),
                    acl: vec![Acl::open()],
                    flags: 0,
                },
            };
            ops.push(MultiOp { op: op_of(&request), request });
        }
        if self.rng.below(3) == 0 {
            let request =
                Request::SetData { path: register.to_owned().into(), data: Some(value), version: -1 };
            ops.push(MultiOp { op: OpCode::SetData, request });
        }
        Request::Multi(ops)
    }

    /// Returns a request that creates one of the znodes that the other requests rely on. Every client sends
    /// these from time to time, and they fail if the znode already exists.
    pub fn create_base_znode(&mut self, step: u64, floor: i64, now: Time) -> Vec<u8> {
        let path = ["/q", "/e", "/r0", "/r1", "/r2", "/r3"][step as usize % 6].to_owned();
        let kind = CreateKind::Create;
        let acl = vec![Acl::open()];
        let request = Request::Create { kind, path: path.clone().into(), data: Some(b""), acl, flags: 0 };
        let bytes = body(OpCode::Create, &request);
        self.raw(OpCode::Create, &bytes, RequestKind::Write { op: OpCode::Create, path }, floor, now)
    }

    /// Returns a `reconfig` request. `joining` contains server lines, and `leaving` contains server ids.
    pub fn reconfigure(&mut self, joining: &str, leaving: &str, floor: i64, now: Time) -> Vec<u8> {
        let some = |text: &str| (!text.is_empty()).then(|| text.to_owned().into());
        let request = Request::Reconfig {
            joining: some(joining),
            leaving: some(leaving),
            members: None,
            config_id: -1,
        };
        let bytes = body(OpCode::Reconfig, &request);
        let ask =
            RequestKind::Write { op: OpCode::Reconfig, path: oxkeeper_core::tree::CONFIG_PATH.to_owned() };
        self.raw(OpCode::Reconfig, &bytes, ask, floor, now)
    }

    /// Like `frame`, but for a request whose record is already encoded.
    fn raw(&mut self, op: OpCode, record: &[u8], ask: RequestKind, floor: i64, now: Time) -> Vec<u8> {
        // The ping is only a placeholder. Just the 8-byte header with the xid and the opcode is kept.
        let mut frame = self.frame(op, &Request::Ping, ask, floor, now);
        frame.truncate(8);
        frame.extend_from_slice(record);
        frame
    }
}

fn body(_: OpCode, request: &Request<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    request.encode_record(&mut out);
    out
}

fn op_of(request: &Request<'_>) -> OpCode {
    match request {
        Request::Create { .. } => OpCode::Create,
        Request::Delete { .. } => OpCode::Delete,
        Request::SetData { .. } => OpCode::SetData,
        Request::SetAcl { .. } => OpCode::SetAcl,
        Request::Check { .. } => OpCode::Check,
        _ => OpCode::Multi,
    }
}
