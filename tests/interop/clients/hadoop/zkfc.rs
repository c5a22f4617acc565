//! The HDFS scenario: Hadoop's `ActiveStandbyElector`, configured the way ZKFC configures it.
//!
//! The checks rely only on which session owns the lock and on what the electors report, never on elapsed
//! time.

use super::actor::Actor;
use super::field::{SESSION_MS, Testbed};

const PARENT: &str = "/hadoop-ha/cluster";
const LOCK: &str = "/hadoop-ha/cluster/ActiveStandbyElectorLock";
const CRUMB: &str = "/hadoop-ha/cluster/ActiveBreadCrumb";

/// The active and the standby elector.
pub struct Hdfs {
    active: Actor,
    standby: Actor,
}

impl Hdfs {
    /// Runs the first election, checks that another principal is denied access, and kills the server that the
    /// active elector is connected to. Finally kills the active process, ready for `check_takeover`.
    pub fn begin(field: &mut Testbed<'_>) -> Hdfs {
        let mut one = elector(field, "nn1");
        one.ask("format", "formatted");
        one.send("join");
        one.wait_for_line("active");
        let mut two = elector(field, "nn2");
        two.send("join");
        two.wait_for_line("standby");
        assert_eq!(two.ask("who", "leads"), "nn1");
        let acl = field.run_shell("hdfs", &["getAcl", CRUMB]);
        field.note("zkfc: ACL of the breadcrumb", &acl.replace('\n', " "));
        check_access_denied(field);
        let mut hdfs = Hdfs { active: one, standby: two };
        hdfs.check_server_restart(field, true);
        hdfs.standby.mark();
        hdfs.active.kill();
        hdfs
    }

    /// Checks that the standby fences the killed elector and takes over. Then starts a new standby.
    pub fn check_takeover(&mut self, field: &mut Testbed<'_>) {
        let fenced = self.standby.wait_for_line("fences");
        self.standby.wait_for_line("active");
        let crumb = field.run_shell("hdfs", &["get", CRUMB]);
        field.note("zkfc: the active process is killed", &format!("{fenced} is fenced, then {crumb} leads"));
        assert_eq!((fenced.as_str(), crumb.as_str()), ("nn1", "nn2"));
        let mut three = elector(field, "nn3");
        three.send("join");
        three.wait_for_line("standby");
        self.rotate_roles(three);
    }

    /// Records that the former standby is now active, and that `standby` is the new standby.
    fn rotate_roles(&mut self, standby: Actor) {
        self.active = std::mem::replace(&mut self.standby, standby);
    }

    /// Restarts the server that the active elector is connected to, and checks that the elector keeps its
    /// session and its lock.
    pub fn check_server_restart(&mut self, field: &mut Testbed<'_>, kill: bool) {
        // Another scenario may have just stopped this elector's server, so wait until it is active again.
        self.active.wait_until_recovered("neutral", "active");
        let before = field.owner("hdfs", LOCK).expect("somebody is active");
        self.active.mark();
        self.standby.mark();
        field.restart_server_of(&before, kill);
        self.active.wait_for_line("neutral");
        self.active.wait_for_line("active");
        self.standby.assert_not_printed(&["active", "fences"]);
        self.active.assert_not_printed(&["standby", "fences"]);
        assert_eq!(field.owner("hdfs", LOCK), Some(before));
        let how = if kill { "killed" } else { "restarted" };
        field.note(&format!("zkfc: the server under the active one is {how}"), "the lock stays");
    }

    /// Makes the active elector leave the election, and checks that the standby takes over without fencing
    /// it.
    pub fn check_handover(&mut self, field: &mut Testbed<'_>) {
        self.standby.mark();
        self.active.ask("quit", "gone");
        self.standby.wait_for_line("active");
        self.standby.assert_not_printed(&["fences"]);
        let crumb = field.run_shell("hdfs", &["get", CRUMB]);
        assert_eq!(crumb, "nn3");
        field.note("zkfc: the active one hands over", &format!("{crumb} leads, nobody is fenced"));
        self.active.mark();
        self.active.send("join");
        self.active.wait_for_line("standby");
        std::mem::swap(&mut self.active, &mut self.standby);
    }

    /// Pauses the active process until its session expires. Checks that it is fenced and becomes the standby
    /// when it resumes.
    pub fn check_pause_until_expiry(&mut self, field: &mut Testbed<'_>) {
        self.standby.mark();
        self.active.mark();
        self.active.pause();
        let fenced = self.standby.wait_for_line("fences");
        self.standby.wait_for_line("active");
        self.active.resume();
        self.active.wait_for_line("standby");
        self.active.assert_not_printed(&["active"]);
        field.note(
            "zkfc: the active process stands still",
            &format!("{fenced} is fenced and is standby then"),
        );
        std::mem::swap(&mut self.active, &mut self.standby);
    }
}

fn elector(field: &Testbed<'_>, name: &str) -> Actor {
    elector_with_acl(field, name, "sasl:hdfs:rwcda")
}

pub fn elector_with_acl(field: &Testbed<'_>, name: &str, acl: &str) -> Actor {
    let conf = [
        ("name", name.to_owned()),
        ("parent", PARENT.to_owned()),
        ("ha.zookeeper.quorum", field.servers()),
        ("ha.zookeeper.acl", acl.to_owned()),
        ("ha.zookeeper.session-timeout.ms", SESSION_MS.to_string()),
    ];
    field.actor(name, "hdfs", true, "Zkfc", &conf)
}

/// Checks that another principal can neither read nor change the election znodes.
fn check_access_denied(field: &mut Testbed<'_>) {
    let child = format!("{PARENT}/x");
    for words in [
        &["get", CRUMB][..],
        &["ls", PARENT],
        &["getAcl", LOCK],
        &["set", CRUMB, "bob"],
        &["delete", LOCK],
        &["deleteall", PARENT],
        &["create", &child, "bob"],
        &["setAcl", PARENT, "world:anyone:cdrwa"],
    ] {
        field.assert_denied("bob", words);
    }
}
