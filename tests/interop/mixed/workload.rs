//! Runs a random workload against an Oxkeeper follower and observer under a ZooKeeper leader, and the
//! reverse.
//!
//! Each client pipelines requests on its own znode and tracks that znode's version, so it knows every reply
//! in advance. The cell fails if a member hangs, reorders replies, or skips or repeats a write.

use oxkeeper_core::error::Code;
use oxkeeper_core::proto::{CreateKind, OpCode, Request, write_multi_end, write_multi_header};
use oxkeeper_core::types::Acl;

use super::session::{Expect, Session};
use crate::support::ensemble::history::History;
use crate::support::ensemble::{Group, Plan, state};
use crate::support::rng::Rng;
use crate::support::size::is_full;
use crate::support::turns::run_beside_others;
use crate::support::{Kind, java, ports, skip};

const CLIENTS: u64 = 8;
/// The maximum number of random requests that a client sends before it reads the replies.
const PIPELINE: usize = 12;

const FOLLOWER: u64 = 1;
const OBSERVER: u64 = 4;

pub const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;
const SEQUENTIAL: i32 = 2;

pub const OK: Expect = Expect::Code(0);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Cell {
    leader: Kind,
    learners: Kind,
    variant: Variant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Variant {
    Plain,
    /// The Oxkeeper leader answers a `sync` without confirming its leadership with a quorum.
    UnconfirmedSync,
    /// The observer is served by a follower of the leader's kind.
    ObserverMaster,
}

const DEFAULT: Cell = Cell { leader: Kind::Oxkeeper, learners: Kind::Java396, variant: Variant::Plain };

fn cells() -> Vec<Cell> {
    let mut cells = Vec::new();
    for java in [Kind::Java396, Kind::Java364, Kind::Java3414] {
        cells.push(Cell { leader: Kind::Oxkeeper, learners: java, variant: Variant::UnconfirmedSync });
        for (leader, learners) in [(Kind::Oxkeeper, java), (java, Kind::Oxkeeper)] {
            cells.push(Cell { leader, learners, variant: Variant::Plain });
            if java != Kind::Java3414 {
                cells.push(Cell { leader, learners, variant: Variant::ObserverMaster });
            }
        }
    }
    cells
}

impl Cell {
    fn java(self) -> Kind {
        if self.leader == Kind::Oxkeeper { self.learners } else { self.leader }
    }

    fn plan(self) -> Plan {
        let mut plan = Plan::of(&[self.learners, self.leader, self.leader]);
        plan.observers.push(self.learners);
        plan.lines.push("preAllocSize=1024".to_owned());
        match self.variant {
            Variant::Plain => {}
            Variant::UnconfirmedSync => plan.lines.push("linearizableSync=false".to_owned()),
            Variant::ObserverMaster => {
                plan.voters = vec![self.leader; 3];
                plan.own_addresses = true;
                plan.lines.push(format!("observerMasterPort={}", ports::free()));
            }
        }
        plan
    }

    /// Runs the workload, and returns the number of replies that were checked.
    fn run(self, seed: u64, rounds: usize) -> Result<usize, String> {
        let mut group = Group::start_led_by(&self.plan(), self.leader)?;
        // Weight the list so that most sessions connect to the learners under test, and only some to the
        // other members.
        let mut addresses = group.addresses();
        addresses.extend([FOLLOWER, OBSERVER].repeat(3).into_iter().map(|id| group.member(id).address()));
        let addresses = addresses.as_slice();
        let replies: Result<Vec<usize>, String> = std::thread::scope(|scope| {
            let run = move |number| Client::new(number, seed, addresses, self)?.run(rounds);
            let clients: Vec<_> = (0..CLIENTS).map(|number| scope.spawn(move || run(number))).collect();
            clients.into_iter().map(|client| client.join().expect("a client does not panic")).collect()
        });
        let replies = replies.map_err(|why| format!("{why}\n{}", group.logs()))?;
        let (mut faults, _) = group.finish(&History::default())?;
        // The clients write to `/` while others create their znodes in it (see `root_digest.rs`).
        faults.retain(|fault| self.leader == Kind::Oxkeeper || !state::is_logged_digest(fault));
        if !faults.is_empty() {
            return Err(format!("{}\n{}", faults.join("\n"), group.logs()));
        }
        Ok(replies.iter().sum())
    }
}

struct Client<'a> {
    session: Session,
    random: Rng,
    addresses: &'a [String],
    cell: Cell,
    /// The client's own znode.
    home: String,
    /// The version that `home` will have once all requests sent so far have been applied.
    version: i32,
    replies: usize,
}

impl<'a> Client<'a> {
    fn new(number: u64, seed: u64, addresses: &'a [String], cell: Cell) -> Result<Client<'a>, String> {
        let mut random = Rng::new(seed * CLIENTS + number);
        let mut session = Session::open(random.pick(addresses).as_str(), 0)?;
        let home = format!("/client{number}");
        session.send(OpCode::Create, &create(&home, PERSISTENT), OK)?;
        Ok(Client { session, random, addresses, cell, home, version: 0, replies: 0 })
    }

    fn run(mut self, rounds: usize) -> Result<usize, String> {
        let large_close = self.random.below(rounds);
        for round in 0..rounds {
            for _ in 0..=self.random.below(PIPELINE) {
                self.request()?;
            }
            self.check_version()?;
            match self.random.below(12) {
                _ if round == large_close => self.replace_large_session()?,
                0 | 1 => self.move_session()?,
                2 => self.replace_session()?,
                _ => {}
            }
        }
        self.close()?;
        Ok(self.replies)
    }

    fn check_version(&mut self) -> Result<(), String> {
        let request = Request::Exists { path: self.home.as_str().into(), watch: false };
        self.session.send(OpCode::Exists, &request, Expect::Version(self.version))?;
        self.replies += self.session.drain()?;
        Ok(())
    }

    /// Sends one random request.
    fn request(&mut self) -> Result<(), String> {
        let home = self.home.as_str();
        let child = format!("{home}/child-");
        let version = self.version;
        let session = &mut self.session;
        let fails = |code: Code| Expect::Code(code.number());
        let has_create2 = self.cell.java() != Kind::Java3414;
        let create_op =
            if has_create2 && self.random.below(2) == 0 { OpCode::Create2 } else { OpCode::Create };
        match self.random.below(16) {
            0..=3 => session.send(OpCode::Sync, &Request::Sync { path: home.into() }, OK),
            4 | 5 => {
                self.version += 1;
                session.send(OpCode::SetData, &set(home, version), Expect::Version(version + 1))
            }
            6 => session.send(OpCode::SetData, &set(home, version + 7), fails(Code::BadVersion)),
            7 => session.send(OpCode::Create, &create(home, PERSISTENT), fails(Code::NodeExists)),
            8 => session.send(OpCode::Delete, &delete(&child), fails(Code::NoNode)),
            9 => {
                session.send(create_op, &create(&child, PERSISTENT), OK)?;
                session.send(OpCode::Delete, &delete(&child), OK)
            }
            10 => session.send(OpCode::Create, &create(&child, EPHEMERAL | SEQUENTIAL), OK),
            11 => {
                let request = Request::SetAcl { path: home.into(), acl: vec![Acl::open()], version: -1 };
                session.send(OpCode::SetAcl, &request, Expect::Version(version))
            }
            12 => {
                self.version += 1;
                let parts = [
                    (OpCode::Check, Request::Check { path: home.into(), version }),
                    (create_op, create(&child, SEQUENTIAL)),
                    (OpCode::SetData, set(home, version)),
                ];
                session.send_record(OpCode::Multi, &multi(&parts), OK)
            }
            13 => {
                // The second part fails, so the version must stay as it is.
                let parts = [(OpCode::SetData, set(home, version)), (OpCode::Delete, delete(&child))];
                session.send_record(OpCode::Multi, &multi(&parts), Expect::Anything)
            }
            14 => session.send(OpCode::GetData, &Request::GetData { path: home.into(), watch: false }, OK),
            _ => {
                let request = Request::GetChildren { path: home.into(), watch: false, with_stat: true };
                session.send(OpCode::GetChildren2, &request, OK)
            }
        }
    }

    /// Moves the session while requests are in flight, which the leader may then refuse with SESSIONMOVED.
    fn move_session(&mut self) -> Result<(), String> {
        for _ in 0..self.random.below(3) {
            self.session.send(OpCode::SetData, &set("/", -1), Expect::Anything)?;
            self.session.send(OpCode::Sync, &Request::Sync { path: "/".into() }, Expect::Anything)?;
        }
        self.session.move_to(self.random.pick(self.addresses).as_str())
    }

    /// Creates an ephemeral, closes the session, and checks from a new session that the ephemeral is gone.
    fn replace_session(&mut self) -> Result<(), String> {
        let ephemeral = format!("{}/ephemeral", self.home);
        self.session.send(OpCode::Create, &create(&ephemeral, EPHEMERAL), OK)?;
        self.close()?;
        self.session = Session::open(self.random.pick(self.addresses).as_str(), self.session.last_zxid())?;
        let request = Request::Exists { path: ephemeral.into(), watch: false };
        self.session.send(OpCode::Exists, &request, Expect::Code(Code::NoNode.number()))
    }

    /// Closes a session with more ephemerals than an Oxkeeper leader deletes in one step.
    fn replace_large_session(&mut self) -> Result<(), String> {
        let parent = format!("{}/large", self.home);
        let child = format!("{parent}/ephemeral-");
        self.session.send(OpCode::Create, &create(&parent, PERSISTENT), OK)?;
        let parts: Vec<_> =
            (0..100).map(|_| (OpCode::Create, create(&child, EPHEMERAL | SEQUENTIAL))).collect();
        // Enough ephemerals for the close to take several steps.
        for _ in 0..=2_000 / parts.len() {
            self.session.send_record(OpCode::Multi, &multi(&parts), OK)?;
        }
        self.replace_session()?;
        let request = Request::Exists { path: parent.as_str().into(), watch: false };
        self.session.send(OpCode::Exists, &request, Expect::Children(0))?;
        // A learner can confirm the close before a ZooKeeper leader has applied it. Until then, that leader
        // still counts the ephemerals as children, and would refuse the delete with NotEmpty.
        if self.cell.leader == Kind::Oxkeeper {
            self.session.send(OpCode::Delete, &delete(&parent), OK)?;
        }
        Ok(())
    }

    fn close(&mut self) -> Result<(), String> {
        self.session.send_record(OpCode::CloseSession, &[], OK)?;
        self.replies += self.session.drain()?;
        Ok(())
    }
}

/// Builds a create request. `create` and `create2` use the same record.
pub fn create(path: &str, flags: i32) -> Request<'_> {
    Request::Create {
        kind: CreateKind::Create,
        path: path.into(),
        data: Some(b"x"),
        acl: vec![Acl::open()],
        flags,
    }
}

pub fn set(path: &str, version: i32) -> Request<'_> {
    Request::SetData { path: path.into(), data: Some(b"y"), version }
}

fn delete(path: &str) -> Request<'_> {
    Request::Delete { path: path.into(), version: -1 }
}

pub fn multi(parts: &[(OpCode, Request<'_>)]) -> Vec<u8> {
    let mut record = Vec::new();
    for (op, request) in parts {
        write_multi_header(&mut record, op.number(), -1);
        request.encode_record(&mut record);
    }
    write_multi_end(&mut record);
    record
}

/// `OXKEEPER_CELL` selects cells by a substring of their name, and `OXKEEPER_MIXED_SEED` sets the seed of the
/// workload.
#[test]
fn learners_of_the_other_kind_answer_a_random_workload_in_order() {
    let _turn = run_beside_others();
    let seed = std::env::var("OXKEEPER_MIXED_SEED").map_or(0, |seed| seed.parse().expect("a number"));
    let (mut chosen, rounds) = if is_full() { (cells(), 200) } else { (vec![DEFAULT], 30) };
    if let Ok(part) = std::env::var("OXKEEPER_CELL") {
        chosen.retain(|cell| format!("{cell:?}").contains(&part));
    }
    let mut failed = Vec::new();
    for cell in chosen {
        if let Err(why) = java::classpath(cell.java()) {
            skip::not_run(&format!("mixed workload: {cell:?}"), &why);
            failed.extend(is_full().then(|| format!("{cell:?} was not run: {why}")));
            continue;
        }
        match cell.run(seed, rounds) {
            Ok(replies) => println!("ok      {cell:?}: {replies} replies"),
            Err(why) => {
                println!("FAILED  {cell:?}: {}", why.lines().next().unwrap_or_default());
                failed.push(format!("{cell:?}, seed {seed}: {why}"));
            }
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
    if !is_full() {
        skip::not_run(&format!("mixed workload: {} more cells", cells().len() - 1), "make mixed runs them");
    }
}
