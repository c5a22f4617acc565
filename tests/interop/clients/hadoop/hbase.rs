//! The HBase scenario. It covers the ACL check on the base znode that a master runs at startup, and what the
//! clients of another principal may read.

use super::actor::Actor;
use super::field::{SESSION_MS, Testbed};

const SERVER: &str = "/hbase/rs/server1";

/// An HBase master that is also registered as a region server, with the ACLs that it set.
pub struct HBase {
    master: Actor,
    acls: String,
    owner: String,
}

impl HBase {
    /// Starts the master, runs its startup checks, and verifies what a client of another principal can
    /// access.
    pub fn begin(field: &mut Testbed<'_>) -> HBase {
        let mut master = start_client(field, "hbase", true);
        assert_eq!(master.ask("user", "user"), "hbase");
        master.ask("check", "checked");
        for path in ["/hbase/meta-region-server", "/hbase/splitWAL/t1"] {
            master.ask(&format!("create {path}"), "created");
        }
        assert_eq!(master.ask(&format!("serve {SERVER}"), "serves"), "true");
        let first = master.ask("acls /hbase", "acls");
        assert!(first.starts_with("/hbase=[sasl:hbase:31, world:anyone:1]"), "{first}");
        field.note("hbase: ACLs at the start", &first);

        master.ask("check", "checked");
        assert_eq!(master.ask("acls /hbase", "acls"), first, "a base that is right is left as it is");
        master.ask("open /hbase/table", "opened");
        master.ask("open /hbase", "opened");
        master.ask("check", "checked");
        let acls = master.ask("acls /hbase", "acls");
        assert!(!acls.contains("world:anyone:31"), "{acls}");
        field.note("hbase: ACLs after a start on an open base", &acls);

        check_other_principal(field);
        let owner = field.owner("hbase", SERVER).expect("it serves");
        HBase { master, acls, owner }
    }

    /// Checks that the region server's znode and the ACLs have survived the death of the ZooKeeper leader.
    pub fn check_after_leader_kill(&mut self, field: &mut Testbed<'_>) {
        // Wait until some member serves the session, whichever one served it before the kill.
        field.server_of(&self.owner);
        assert_eq!(field.owner("hbase", SERVER).as_ref(), Some(&self.owner));
        assert_eq!(self.master.ask("acls /hbase", "acls"), self.acls);
        self.master.assert_not_printed(&["aborts"]);
        field.note("hbase: the leader is killed", "the region server's znode stays");
    }

    /// Kills the HBase process and waits until its ephemeral znode is deleted.
    pub fn kill_and_await_expiry(mut self, field: &mut Testbed<'_>) {
        self.master.kill();
        field.wait_until("the region server's znode goes", |field| {
            field.owner("hbase", SERVER).is_none().then_some(())
        });
        field.note("hbase: the region server is killed", "its znode goes");
    }
}

fn start_client(field: &Testbed<'_>, who: &str, master: bool) -> Actor {
    let mut conf = vec![
        ("hadoop.security.authentication", "kerberos".to_owned()),
        ("hbase.security.authentication", "kerberos".to_owned()),
        ("hbase.zookeeper.quorum", field.servers()),
        ("hbase.zookeeper.client.kerberos.principal", Testbed::principal(who)),
        ("zookeeper.session.timeout", SESSION_MS.to_string()),
        ("master", master.to_string()),
    ];
    // With a keytab, HBase logs in by itself. With a ticket cache, it relies on the JAAS file.
    if !field.mode.ticket {
        conf.push(("hbase.zookeeper.client.keytab.file", field.keytab(who).display().to_string()));
    }
    field.actor(if master { "hmaster" } else { who }, who, field.mode.ticket, "Base", &conf)
}

/// Checks that a client of another principal can read the public znodes and do nothing else.
fn check_other_principal(field: &mut Testbed<'_>) {
    let mut bob = start_client(field, "bob", false);
    for (asked, wanted, answer) in [
        ("list /hbase", "lists", None),
        ("read /hbase/meta-region-server", "reads", Some("x")),
        ("read /hbase/splitWAL/t1", "reads", Some("NOAUTH")),
        ("list /hbase/splitWAL", "lists", Some("NOAUTH")),
        ("delete /hbase/splitWAL/t1", "deletes", Some("NOAUTH")),
        ("delete /hbase/meta-region-server", "deletes", Some("NOAUTH")),
        ("delete /hbase/rs/server1", "deletes", Some("NOAUTH")),
    ] {
        let reply = bob.ask(asked, wanted);
        assert!(answer.is_none_or(|answer| answer == reply), "{asked}: {reply}");
        field.note(&format!("hbase: bob asks to {asked}"), &reply);
    }
}
