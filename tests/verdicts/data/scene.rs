//! An ensemble with a known history, and the steps from which the states are built.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use oxkeeper::client::Blocking;
use oxkeeper_core::storage::names::log_zxid;
use oxkeeper_core::types::{Acl, CreateMode};

use super::answer::{Answer, command};
use super::model::{FILLER, Model, connect};
use crate::support::dirs::Dir;
use crate::support::ensemble::site::{REALM, USER};
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::small_disk::SmallDisk;
use crate::support::wait::eventually;
use crate::support::{Kind, java, ox};
use crate::table::{Outcome, Table, Verdict};

/// The subtree that is deleted by mistake.
pub const APP: &str = "/app";

/// A moment to which an operator may want to return.
#[derive(Clone)]
pub struct Point {
    pub zxid: i64,
    pub time: String,
    pub tree: Model,
    /// Whether the files may lack this point, so that a refusal is no false alarm.
    pub may_be_lost: bool,
}

pub struct Scene<'t> {
    pub group: Group,
    /// The member whose files are examined.
    pub subject: u64,
    pub model: Model,
    pub points: Vec<Point>,
    /// The index of the last point before the deletion of [`APP`].
    pub before_accident: Option<usize>,
    pub archive: PathBuf,
    /// The end of the backup that was taken while the state was prepared.
    pub backed_up: Option<Point>,
    pub backup_options: &'static str,
    /// The limit on the memory of the commands, in bytes.
    pub memory_limit: Option<u64>,
    // The servers must stop before the disks are unmounted, and those before their directory is removed.
    pub disks: Vec<SmallDisk>,
    pub home: Dir,
    state: &'static str,
    table: &'t Table,
}

pub fn files_in(dir: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(Result::unwrap);
    let matching = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix));
    let mut files: Vec<_> = matching.map(|entry| entry.path()).collect();
    files.sort();
    files
}

pub fn contains(file: &Path, text: &str) -> bool {
    Command::new("grep").args(["-qaF", text]).arg(file).env("LC_ALL", "C").output().unwrap().status.success()
}

/// Changes one byte of the first occurrence of `text`, in place.
pub fn corrupt(file: &Path, text: &str) {
    use std::os::unix::fs::FileExt as _;
    let at = fs::read(file).unwrap().windows(text.len()).position(|bytes| bytes == text.as_bytes()).unwrap();
    fs::File::options().write(true).open(file).unwrap().write_all_at(b"#", at as u64 + 1).unwrap();
}

/// Returns the data of the last write of a point.
pub fn mark(point: usize) -> String {
    format!("point {point};")
}

impl<'t> Scene<'t> {
    /// Prepares three members with Kerberos and TLS, unless they are ZooKeeper 3.4. The commands log in with Kerberos. The
    /// model's own client does not, because this process cannot belong to several realms.
    pub fn new(
        state: &'static str,
        kind: Kind,
        lines: &[&str],
        table: &'t Table,
    ) -> Result<Scene<'t>, String> {
        if kind != Kind::Oxkeeper {
            java::classpath(kind)?;
        }
        let security = if kind == Kind::Java3414 { Security::PLAIN } else { Security::FULL };
        let mut plan = Plan::of(&[kind; 3]).secured(security);
        let common =
            ["sessionRequireClientSASLAuth=false", "preAllocSize=64", "syncLimit=30", "peerSilenceMs=12000"];
        plan.lines = common.iter().chain(lines).map(ToString::to_string).collect();
        let home = Dir::new("verdicts");
        Ok(Scene {
            group: Group::new(&plan)?,
            subject: 1,
            model: Model::default(),
            points: Vec::new(),
            before_accident: None,
            archive: home.path().join("backup"),
            backed_up: None,
            backup_options: "--all",
            memory_limit: None,
            disks: Vec::new(),
            home,
            state,
            table,
        })
    }

    pub fn record(&self, command: &str, verdict: Verdict, outcome: Outcome, answer: &Answer) {
        self.table.record(self.state, command, verdict, outcome, &answer.text);
    }

    /// Runs a command, in which `CONFIG`, `ARCHIVE` and `LOGIN` stand for the subject's options and the backup.
    pub fn ask(&self, line: &str) -> Answer {
        let member = &self.group.members[self.subject as usize - 1];
        let keytab = self.group.site.client_keytab();
        let login = keytab.map(|file| format!("--keytab {} --principal {USER}@{REALM}", file.display()));
        let line = line
            .replace("CONFIG", &format!("--config {}", member.config().display()))
            .replace("ARCHIVE", &self.archive.to_string_lossy())
            .replace("LOGIN", &format!("--server {} {}", member.address(), login.unwrap_or_default()));
        let mut command = command(&line);
        if let Some(bytes) = self.memory_limit {
            command = Command::new("prlimit");
            command.arg(format!("--data={bytes}")).arg(ox::binary()).args(line.split_whitespace());
        }
        command.envs(self.group.site.env());
        Answer::of(command)
    }

    #[track_caller]
    pub fn run(&self, line: &str) -> Answer {
        let answer = self.ask(line);
        assert!(answer.is_yes, "{line}: {}", answer.text);
        answer
    }

    pub fn back_up(&self) -> Answer {
        self.ask(&format!("backup CONFIG --rate 0 --to ARCHIVE {}", self.backup_options))
    }

    pub fn take_backup(&mut self) -> &mut Self {
        let answer = self.back_up();
        assert!(answer.is_yes, "{}", answer.text);
        self.backed_up = self.points.last().cloned();
        self
    }

    pub fn address(&self) -> String {
        self.group.members[self.subject as usize - 1].address()
    }

    pub fn data(&self) -> &Path {
        self.group.members[self.subject as usize - 1].data_dir()
    }

    /// Returns the subject's logs or snapshots, oldest first.
    pub fn files(&self, prefix: &str) -> Vec<PathBuf> {
        files_in(&self.data().join("version-2"), prefix)
    }

    pub fn log_with(&self, point: usize) -> Option<PathBuf> {
        self.files("log.").into_iter().rfind(|log| contains(log, &mark(point)))
    }

    pub fn mount(&mut self, name: &str, mebibytes: u32) -> Result<PathBuf, String> {
        let path = self.home.path().join(name);
        fs::create_dir(&path).unwrap();
        self.disks.push(SmallDisk::mount(&path, mebibytes)?);
        Ok(path)
    }

    pub fn start(&mut self) -> &mut Self {
        for id in self.group.ids() {
            self.group.launch(id).unwrap();
        }
        self.group.wait_all().unwrap();
        self
    }

    /// Stops the leader last, so that no election takes place.
    pub fn stop(&mut self) -> &mut Self {
        let leader = self.group.leader(Duration::ZERO).ok();
        for id in self.group.ids().into_iter().filter(|id| Some(*id) != leader).chain(leader) {
            self.group.member(id).stop();
        }
        self
    }

    /// Restarts all members, and waits for the subject's snapshot of the last point.
    pub fn restart(&mut self) -> &mut Self {
        self.stop().start().await_snapshot()
    }

    fn await_snapshot(&mut self) -> &mut Self {
        let last = mark(self.points.len() - 1);
        eventually("a snapshot", || self.files("snapshot.").iter().any(|file| contains(file, &last)));
        self
    }

    /// Makes `change` through the subject, and adds a point once the subject has logged it.
    pub fn change(&mut self, change: impl FnOnce(&mut Model, &Blocking)) -> &mut Self {
        let session = connect(&self.address());
        change(&mut self.model, &session);
        let number = self.points.len();
        let zxid = self.model.put(&session, "/mark", mark(number).as_bytes());
        let time = format!("{:.3}", jiff::Timestamp::now());
        // Later transactions must have a later timestamp.
        std::thread::sleep(Duration::from_millis(2));
        session.close();
        self.points.push(Point { zxid, time, tree: self.model.clone(), may_be_lost: false });
        eventually("the write is logged", || self.log_with(number).is_some());
        self.group.wait_in_sync().unwrap();
        self
    }

    /// Adds a znode to [`APP`], and changes another.
    pub fn write(&mut self) -> &mut Self {
        let number = self.points.len();
        self.change(|model, session| {
            for path in [format!("/other{number}"), APP.to_owned(), format!("{APP}/n{number}")] {
                model.put(session, &path, format!("value {number}").as_bytes());
            }
        })
    }

    pub fn accident(&mut self) -> &mut Self {
        self.before_accident = Some(self.points.len() - 1);
        self.change(|model, session| model.delete_all(session, APP))
    }

    /// Logs `count` transactions that the model leaves out.
    pub fn fill_log(&mut self, count: usize) -> &mut Self {
        let session = connect(&self.address());
        let client = session.client();
        // All but the first attempt put a failed request into the log.
        let _ = session.wait(client.create(FILLER, None, &[Acl::open()], CreateMode::Persistent));
        for _ in 0..count {
            session.wait(client.set(FILLER, None, -1)).unwrap();
        }
        session.close();
        self
    }

    /// Writes until the subject has taken another snapshot. This needs a low `snapCount`.
    pub fn roll(&mut self) -> &mut Self {
        let before = self.files("snapshot.").pop();
        eventually("a snapshot", || self.fill_log(20).files("snapshot.").pop() > before);
        self
    }

    /// Writes and purges until the subject's logs begin after the last point.
    pub fn purge_history(&mut self) -> &mut Self {
        let last = self.points.last().unwrap().zxid;
        eventually("the purge", || {
            self.roll().purge();
            log_zxid(&self.files("log.")[0].file_name().unwrap().to_string_lossy()).unwrap().0 > last
        });
        self
    }

    pub fn purge(&self) {
        self.run(&format!("purge {} -n 3", self.data().display()));
    }

    /// Declares that the points so far may be lost, from the index `first` on.
    pub fn lose_from(&mut self, first: usize) -> &mut Self {
        self.points[first..].iter_mut().for_each(|point| point.may_be_lost = true);
        self
    }

    pub fn all_serve(&self, tree: &Model) -> bool {
        self.group.addresses().iter().all(|address| Model::served_at(address) == *tree)
    }

    /// Restores all members to a point as the guide describes, and starts Oxkeeper on them.
    pub fn restore_ensemble(&mut self, at: &str) -> Answer {
        self.stop();
        let restore = format!("restore --from ARCHIVE --at {at} --force");
        let first = self.run(&format!("{restore} CONFIG"));
        let epoch = first.word_after("--epoch ").unwrap();
        for other in self.group.members.iter().filter(|member| member.id != self.subject) {
            self.run(&format!("{restore} --epoch {epoch} --config {}", other.config().display()));
        }
        self.migrate();
        first
    }

    pub fn migrate(&mut self) -> &mut Self {
        self.stop().group.members.iter_mut().for_each(|member| member.kind = Kind::Oxkeeper);
        self.start()
    }
}
