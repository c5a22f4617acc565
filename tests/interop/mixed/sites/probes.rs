//! What a site's monitoring, cluster manager and applications do to each member, whichever server it runs.

use std::io;
use std::path::Path;
use std::process::Command;

use oxkeeper_core::proto::{CreateKind, OpCode, Request};
use oxkeeper_core::types::{Acl, Id, perms};

use super::hosts::Hosts;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::member::Member;
use crate::support::raw_client::Wire;
use crate::support::{fourlw, ox, process};

/// Nine bytes of UTF-8, which are neither valid ASCII nor valid GBK.
const CREDENTIALS: &str = "admin:新密码";
/// Only the holder of [`CREDENTIALS`] may read this znode.
const PRIVATE: &str = "/私有";
const OPEN_CHILD: &str = "/私有/锁";
const NO_TICKET_JAAS: &str = "Client { com.sun.security.auth.module.Krb5LoginModule required \
    useKeyTab=false useTicketCache=true; };\n";

pub struct Probes {
    /// The four-letter words that ZooKeeper answered before the migration.
    words: Vec<&'static str>,
    /// The configuration directory of `zkCli.sh`.
    shell: Dir,
    rounds: usize,
}

impl Probes {
    /// Prepares the probes while all members still run ZooKeeper, so that it derives the identity in the ACL.
    pub fn new(hosts: &Hosts) -> Result<Probes, String> {
        let port = hosts.group.members[0].port();
        create_private_znode(port).map_err(|e| format!("{PRIVATE}: {e}"))?;
        let words: Vec<&str> = fourlw::WORDS.into_iter().filter(|word| answers(port, word)).collect();
        if !words.contains(&"ruok") || !words.contains(&"mntr") {
            return Err(format!("ZooKeeper answers only {words:?}"));
        }
        // Ambari gives every shell a JAAS file, although the service user has no ticket.
        let shell = Dir::new("shell");
        let jaas = shell.write("client.jaas", NO_TICKET_JAAS);
        let flags = format!("export CLIENT_JVMFLAGS=-Djava.security.auth.login.config={}\n", jaas.display());
        shell.write("zookeeper-env.sh", &flags);
        Ok(Probes { words, shell, rounds: 0 })
    }

    pub fn run(&mut self, hosts: &Hosts) -> Result<(), String> {
        self.rounds += 1;
        for member in &hosts.group.members {
            let failed = |probe: &str, why: String| format!("{probe} at server {}: {why}", member.id);
            if let Some(word) = self.words.iter().find(|word| !answers(member.port(), word)) {
                return Err(failed(word, format!("{:?}", fourlw::ask_any(member.port(), word))));
            }
            self.piped_create(hosts, member).map_err(|why| failed("zkCli.sh", why))?;
            exists_below_unreadable(member.port()).map_err(|e| failed("exists", e.to_string()))?;
            digest_login(member.port()).map_err(|e| failed("the Chinese password", e.to_string()))?;
        }
        Ok(())
    }

    /// Ambari's test for a quorum, which looks for one word in the output.
    fn piped_create(&self, hosts: &Hosts, member: &Member) -> Result<(), String> {
        let path = format!("/ambari-{}-{}", self.rounds, member.id);
        let input = self.shell.write("input", &format!("create {path} 数据\n"));
        let mut command = Command::new("bash");
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/wrappers/zkCli.sh"));
        command.args(["-server", &member.address()]).envs(hosts.env());
        command
            .env("OXKEEPER", ox::binary())
            .env("ZOOCFGDIR", self.shell.path())
            .env("HOME", self.shell.path());
        let (_, output) = process::run(command, Some(&input), SETTLE)?;
        output.contains(&format!("Created {path}")).then_some(()).ok_or(output)
    }
}

fn answers(port: u16, word: &str) -> bool {
    fourlw::ask_any(port, word).is_ok_and(|response| fourlw::is_answer(&response))
}

fn expect_ok(wire: &mut Wire, op: OpCode, request: &Request<'_>) -> io::Result<()> {
    match wire.request(op, request)?.err {
        0 => Ok(()),
        code => Err(io::Error::other(format!("error {code} for {request:?}"))),
    }
}

fn connect(port: u16) -> io::Result<Wire> {
    let mut wire = Wire::connect(port, 30_000)?;
    expect_ok(&mut wire, OpCode::Sync, &Request::Sync { path: "/".into() })?;
    Ok(wire)
}

fn create_private_znode(port: u16) -> io::Result<()> {
    let mut wire = connect(port)?;
    wire.add_auth("digest", CREDENTIALS.as_bytes())?;
    let owner = Acl { perms: perms::ALL, id: Id::new("auth", "") };
    for (path, acl) in [(PRIVATE, vec![owner]), (OPEN_CHILD, vec![Acl::open()])] {
        let request =
            Request::Create { kind: CreateKind::Create, path: path.into(), data: None, acl, flags: 0 };
        expect_ok(&mut wire, OpCode::Create, &request)?;
    }
    wire.close()
}

/// Curator tests each ancestor of a lock with `exists`. The client must still be unable to read the data.
fn exists_below_unreadable(port: u16) -> io::Result<()> {
    let mut wire = connect(port)?;
    for path in [PRIVATE, OPEN_CHILD] {
        expect_ok(&mut wire, OpCode::Exists, &Request::Exists { path: path.into(), watch: false })?;
    }
    if wire.request(OpCode::GetData, &Request::GetData { path: PRIVATE.into(), watch: false })?.err == 0 {
        return Err(io::Error::other("an anonymous client can read the private znode"));
    }
    wire.close()
}

/// The member checks the read, and the leader checks the write with the identity that the member derived.
fn digest_login(port: u16) -> io::Result<()> {
    let mut wire = connect(port)?;
    wire.add_auth("digest", CREDENTIALS.as_bytes())?;
    expect_ok(&mut wire, OpCode::GetData, &Request::GetData { path: PRIVATE.into(), watch: false })?;
    let write = Request::SetData { path: PRIVATE.into(), data: Some("秘密".as_bytes()), version: -1 };
    expect_ok(&mut wire, OpCode::SetData, &write)?;
    wire.close()
}
