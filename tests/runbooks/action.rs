//! What an operator does to an ensemble.

use std::fmt;

pub type Id = usize;
pub type Members = &'static [Id];

pub const ALL: Members = &[1, 2, 3];
pub const ALL_FIVE: Members = &[1, 2, 3, 4, 5];

pub fn quorum(voters: Members) -> usize {
    voters.len() / 2 + 1
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// Starts those of the members that are stopped, in this order. A majority gets time to elect a leader
    /// before the next member starts, so that the result does not depend on a race.
    Start(Members),
    /// Like `Start`, but with ZooKeeper in the tested run too.
    StartJava(Members),
    /// Sends SIGTERM.
    Stop(Members),
    /// Sends SIGKILL.
    Kill(Members),
    /// Waits until Oxkeeper has recorded the latest commits.
    Pause,
    /// Observes what each member serves. This opens and closes sessions, and changes no znode.
    Read,
    /// Like `Read`, and then creates a batch of znodes if a member serves.
    Write,
    /// Starts a stopped member without the others in its configuration, uses it, and stops it.
    RunAlone(Id, Solo, Usage),
    Remove(Members, Files),
    /// Adds files to each member's backup. The members may be running.
    Backup(Members, Files, Method),
    /// Removes the files, and copies those of the source in their place.
    Replace(Members, Files, Source),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Solo {
    Standalone,
    EnsembleOfOne,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Usage {
    /// No client connects, so nothing is logged.
    Idle,
    Sessions,
    Znodes,
}

/// A selection from `dataDir` and `dataLogDir`. It never includes `myid`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Files {
    Everything,
    Version2,
    OutsideVersion2,
    /// The contents of `dataLogDir`, if there is one.
    LogDisk,
    Every(FileKind),
    Newest(FileKind),
    Oldest(FileKind),
    /// The logs and snapshots other than this many of each that `ls -t` lists first.
    AllButNewest(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FileKind {
    Log,
    Snapshot,
    CurrentEpoch,
    AcceptedEpoch,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Method {
    /// `cp -a`
    Copies,
    /// `cp -al`
    HardLinks,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Source {
    Peer(Id),
    OwnBackup,
    BackupOf(Id),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Layout {
    DataDirOnly,
    WithDataLogDir,
}

/// Actions that begin with empty directories, and end by starting and reading from all members.
#[derive(Clone, Debug)]
pub struct Sequence {
    pub name: String,
    pub layout: Layout,
    pub voters: Members,
    pub actions: Vec<Action>,
    /// A member that must end up refusing with data that `resolve` recovers, whatever ZooKeeper does.
    pub last_copy: Option<Id>,
}

impl Sequence {
    pub fn new(name: &str, layout: Layout, voters: Members, actions: &[Action]) -> Self {
        let actions = [actions, &[Action::Start(voters), Action::Read]].concat();
        Self { name: name.to_owned(), layout, voters, actions, last_copy: None }
    }
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  {:?}", self.layout)?;
        self.actions.iter().enumerate().try_for_each(|(step, action)| writeln!(f, "  {step:2} {action:?}"))
    }
}
