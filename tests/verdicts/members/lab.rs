//! An ensemble with Kerberos and TLS, in which each member has its own address, principal and files.

use std::any::Any;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::member::Member;
use crate::support::ensemble::site::USER;
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::kdc::Realm;
use crate::support::pki::Pki;
use crate::support::secrets::{install, make_private};
use crate::support::small_disk::SmallDisk;
use crate::support::wait::{eventually, within};
use crate::support::{Kind, Spec, ox, ports, process};

pub const VOTERS: [u64; 3] = [1, 2, 3];
/// The member on whose host `status` runs.
pub const WITNESS: u64 = 1;
/// The member that is to be restarted.
pub const SUBJECT: u64 = 2;
pub const LEADER: u64 = 3;
/// How long an action gets if it is expected to work.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// How long an action gets if its failure could not make a verdict wrong.
pub const GLANCE: Duration = Duration::from_secs(6);

/// A busy machine must not cause an election.
const SETTINGS: [&str; 3] = ["syncLimit=120", "peerSilenceMs=20000", "preAllocSize=64"];

/// The result of a command.
pub struct Answer {
    pub is_success: bool,
    pub text: String,
}

pub struct Lab {
    /// Clients and tracers that keep a state up.
    pub held: Vec<Box<dyn Any>>,
    pub disks: Vec<SmallDisk>,
    pub group: Group,
    /// The TLS port of all members, if they have no other.
    pub only_tls_port: Option<u16>,
    admin_port: u16,
}

pub fn answer_of(command: Command, limit: Duration) -> Answer {
    match process::run(command, None, limit) {
        Ok((status, text)) => Answer { is_success: status.success(), text },
        Err(text) => Answer { is_success: false, text },
    }
}

impl Lab {
    pub fn new(voters: [Kind; 3], observers: usize) -> Lab {
        let plan =
            Plan { own_addresses: true, observers: vec![Kind::Oxkeeper; observers], ..Plan::of(&voters) };
        let group = Group::new(&plan.secured(Security::FULL)).expect("members");
        let mut lab = Lab {
            held: Vec::new(),
            disks: Vec::new(),
            group,
            only_tls_port: None,
            admin_port: ports::free(),
        };
        for id in lab.group.ids() {
            lab.set(id, &SETTINGS.join("\n"));
            if lab.member(id).kind == Kind::Oxkeeper {
                lab.prepare_files(id);
            }
        }
        lab
    }

    fn prepare_files(&mut self, id: u64) {
        fs::copy(self.realm().krb5_conf(), self.file(id, "krb5.conf")).unwrap();
        make_private(&self.key_store(id));
        let host = &self.member(id).host;
        let lines = format!(
            "java.security.auth.login.config={}\njava.security.krb5.conf={{home}}/krb5.conf\n\
             admin.enableServer=true\nadmin.serverAddress={host}\nadmin.serverPort={}",
            self.jaas(id).display(),
            self.admin_port
        );
        self.set(id, &lines);
    }

    /// Starts all members, and makes [`LEADER`] lead.
    pub fn start(&mut self) {
        for id in self.group.ids().into_iter().rev() {
            self.write_config(id);
            self.launch(id);
        }
        self.await_all();
        self.elect(LEADER);
    }

    /// Restarts the leader until it is `id`.
    pub fn elect(&mut self, id: u64) {
        eventually("the wanted leader", || {
            let leader =
                self.group.ids().into_iter().find(|id| self.role(*id).is_some_and(|role| role == "leader"));
            if let Some(other) = leader.filter(|leader| *leader != id) {
                self.restart(other);
            }
            leader == Some(id)
        });
    }

    pub fn member(&self, id: u64) -> &Member {
        &self.group.members[id as usize - 1]
    }

    pub fn realm(&self) -> &Realm {
        self.group.site.realm().expect("a realm")
    }

    pub fn pki(&self) -> &Pki {
        self.group.site.pki().expect("an authority")
    }

    pub fn file(&self, id: u64, name: &str) -> PathBuf {
        self.member(id).home().join(name)
    }

    pub fn keytab(&self, id: u64) -> PathBuf {
        self.group.site.host_keytab(&self.member(id).host)
    }

    pub fn jaas(&self, id: u64) -> PathBuf {
        self.group.site.host_jaas(&self.member(id).host)
    }

    pub fn key_store(&self, id: u64) -> PathBuf {
        self.pki().path(&format!("{}.pem", self.member(id).host))
    }

    pub fn address(&self, id: u64) -> String {
        format!("{}:{}", self.member(id).host, self.only_tls_port.unwrap_or(self.member(id).port()))
    }

    /// Changes the lines of the next `zoo.cfg`. A key without `=` is removed, and `{host}` is the member's.
    pub fn set(&mut self, id: u64, lines: &str) {
        let member = self.group.member(id);
        for line in lines.lines() {
            member.lines.retain(|other| other.split('=').next() != line.split('=').next());
            member.lines.extend(line.contains('=').then(|| line.replace("{host}", &member.host)));
        }
    }

    pub fn set_all(&mut self, lines: &str) {
        self.group.ids().into_iter().for_each(|id| self.set(id, lines));
    }

    pub fn write_config(&self, id: u64) {
        let line = |member: &Member| match self.only_tls_port {
            Some(_) => member.server_line(),
            None => format!("{};{}", member.server_line(), member.address()),
        };
        let servers: Vec<_> = self.group.members.iter().map(line).collect();
        let path = self.member(id).write_config(&self.group.site, &servers, &[]).unwrap();
        if self.only_tls_port.is_some() {
            install(&path, fs::read_to_string(&path).unwrap().replace("\nclientPort", "\n#clientPort"));
        }
    }

    pub fn configure(&mut self, id: u64, lines: &str) {
        self.set(id, lines);
        self.write_config(id);
    }

    /// Starts a member with its files as they are.
    pub fn launch(&mut self, id: u64) {
        let site = &self.group.site;
        let member = &mut self.group.members[id as usize - 1];
        let config = member.config();
        let spec = Spec { env: site.env(), ..Spec::default() };
        match member.kind {
            Kind::Oxkeeper => member.launch_command(ox::serve_command(&spec, &config)).unwrap(),
            _ => member.launch(site, &config).unwrap(),
        }
    }

    pub fn stop(&mut self, id: u64) {
        self.group.member(id).stop();
    }

    pub fn restart(&mut self, id: u64) {
        self.stop(id);
        self.launch(id);
        self.await_all();
    }

    pub fn reload(&self, id: u64) -> Answer {
        let pid = self.member(id).pid().expect("a running member").to_string();
        answer_of(ox::command(&["reload", "--pid", &pid]), SETTLE)
    }

    /// Runs `oxkeeper` with the configuration of member `id`.
    pub fn run(&self, id: u64, words: &str) -> Answer {
        let mut command = ox::command(&words.split(' ').collect::<Vec<_>>());
        command.arg("--config").arg(self.member(id).config()).envs(self.group.site.env());
        answer_of(command, SETTLE)
    }

    fn probe(&self, id: u64, path: &str) -> std::io::Result<String> {
        let mut stream = TcpStream::connect((self.member(id).host.as_str(), self.admin_port))?;
        stream.set_read_timeout(Some(GLANCE))?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply).map(|_| reply)
    }

    /// Returns the role of a member that is ready.
    pub fn role(&self, id: u64) -> Option<String> {
        if self.member(id).kind != Kind::Oxkeeper {
            return self.member(id).mode().map(|mode| format!("{mode:?}").to_lowercase());
        }
        let reply = self.probe(id, "/readyz").ok().filter(|reply| reply.contains(" 200 OK"))?;
        reply.split_whitespace().last().map(str::to_owned)
    }

    pub fn serving(&self) -> Vec<u64> {
        self.group.ids().into_iter().filter(|id| self.role(*id).is_some()).collect()
    }

    pub fn reports(&self, id: u64, code: &str) -> bool {
        self.probe(id, "/readyz/problems").is_ok_and(|reply| reply.contains(&format!("\n{code}\t")))
    }

    /// Waits until all members serve that have not been stopped.
    pub fn await_all(&self) {
        let serves = |member: &Member| member.pid().is_none() || self.role(member.id).is_some();
        assert!(within(3 * SETTLE, || self.group.members.iter().all(serves)), "{}", self.group.logs());
    }

    /// Runs shell commands as a new client, with new tickets, and returns the output.
    pub fn shell(&self, id: u64, script: &str, limit: Duration) -> String {
        let mut command =
            ox::command(&["shell", "--server", &self.address(id), "--principal", USER, "--keytab"]);
        command.arg(self.group.site.client_keytab().unwrap()).envs(self.group.site.env());
        if self.only_tls_port.is_some() {
            command.arg("--tls-ca").arg(self.pki().path("ca.pem"));
        }
        let input = tempfile::NamedTempFile::new().unwrap();
        fs::write(&input, script).unwrap();
        process::run(command, Some(input.path()), limit).map_or_else(|text| text, |(_, text)| text)
    }

    /// Lets a new client authenticate, write and take a lock on a member.
    pub fn accepts_client(&self, id: u64, limit: Duration) -> bool {
        let script = format!("create -s /data- {}\ncreate -e -s /lock- owner\n", "x".repeat(20_000));
        within(limit, || self.shell(id, &script, limit.max(GLANCE)).matches("Created /").count() == 2)
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // A disk can be unmounted only after its server has ended, and must be before its directory is removed.
        self.held.clear();
        self.group.members.iter_mut().for_each(Member::kill);
    }
}
