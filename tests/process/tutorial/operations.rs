//! Runs the manual's maintenance procedures on the tutorial's ensemble while a client is writing. The client
//! must keep its session and all its writes.

use super::site::{ADMIN, NAMENODE, Site, full_name};
use super::{THREE, certificates, install, manual, wait_for_mode};
use crate::need;
use crate::support::actor::Actor;
use crate::support::size::is_full;
use crate::support::skip::not_run;

const FIVE: [&str; 5] = ["zk1", "zk2", "zk3", "zk4", "zk5"];

#[derive(Clone, Copy, Debug)]
enum Method {
    Restart,
    Reconfig,
}

struct Operator {
    writer: Actor,
    site: Site,
    method: Method,
}

impl Operator {
    fn start(mut site: Site, method: Method) -> Operator {
        let option = match method {
            Method::Restart => "",
            Method::Reconfig => " --reconfig",
        };
        site.run(ADMIN, &(manual::step("generate").join("\n") + option));
        install(&mut site);
        let writer = Actor::start("writer", site.shell(NAMENODE, "hdfs writer"), &site.folder(NAMENODE));
        Operator { writer, site, method }
    }

    /// Waits until `members` are serving as voters, then makes the client write more data and verify
    /// everything that it has written.
    fn verify(&mut self, members: &[&str], task: &str) {
        let config = self.site.wait_for(ADMIN, "sh ensemble/shell.sh config", "version=");
        wait_for_mode(&self.site, members, "");
        let writes = self.writer.ask("verify", "verified");
        if matches!(self.method, Method::Reconfig) {
            assert_eq!(config.matches(":participant").count(), members.len(), "{config}");
            // Check that the server has rewritten its dynamic configuration file and that tools can read the
            // result.
            let lines =
                "grep -c '^server' $(sed -n 's/^dynamicConfigFile=//p' /etc/oxkeeper/zoo.cfg) < /dev/null";
            self.site.wait_for("zk1", lines, &members.len().to_string());
        }
        println!("{:?}: after {task}, all {writes} writes and the session are there", self.method);
    }

    fn select(&mut self, id: usize) -> &'static str {
        self.site.set("ID", id);
        self.site.set("HOST", full_name(FIVE[id - 1]));
        FIVE[id - 1]
    }

    fn leader(&self, members: &[&'static str]) -> Option<&'static str> {
        let mut statuses = wait_for_mode(&self.site, members, "").into_iter().zip(members);
        statuses.find(|(status, _)| status.contains("Mode: leader")).map(|(_, member)| *member)
    }

    /// Restarts `members` in order, but the leader last. Each must serve again before the next one stops.
    fn rolling_restart(&mut self, members: &[&'static str]) {
        let leader = self.leader(members);
        let mut ordered = members.to_vec();
        ordered.sort_by_key(|member| Some(*member) == leader);
        for member in ordered {
            self.site.step(&[member], "restart");
            self.verify(members, &format!("the restart of {member}"));
        }
    }

    fn roll_out(&mut self, members: &[&'static str]) {
        self.site.step(&[ADMIN], "copy-all");
        self.site.step(members, "install");
        self.rolling_restart(members);
    }

    fn add(&mut self, id: usize) {
        let new = self.select(id);
        let site = &mut self.site;
        site.step(&[ADMIN], "prepare");
        site.step(&[ADMIN], "copy");
        site.step(&[new], "install");
        match self.method {
            Method::Restart => {
                let old = &FIVE[..id - 1];
                self.roll_out(old);
                self.site.step(&[new], "start");
                wait_for_mode(&self.site, &[new], "observer");
                self.site.step(&[ADMIN], "make-voter");
                self.roll_out(&[&[new], old].concat());
                let config = self.site.wait_for(ADMIN, "sh ensemble/shell.sh config", "version=");
                assert_eq!(config.matches(":participant").count(), id, "{config}");
            }
            Method::Reconfig => {
                site.step(&[ADMIN], "add-observer");
                site.step(&[new], "start");
                wait_for_mode(site, &[new], "observer");
                site.step(&[ADMIN], "promote");
                wait_for_mode(site, &[new], "follower");
            }
        }
        self.verify(&FIVE[..id], &format!("adding {new}"));
    }

    fn remove(&mut self, id: usize) {
        let old = self.select(id);
        self.site.step(&[ADMIN], "forget");
        match self.method {
            Method::Restart => {
                if self.leader(&[old]).is_some() {
                    self.rolling_restart(&[old]);
                }
                self.roll_out(&FIVE[..id - 1]);
            }
            Method::Reconfig => drop(self.site.step(&[ADMIN], "remove")),
        }
        self.site.step(&[old], "disable");
        self.site.step(&[ADMIN], "delete-principal");
        self.verify(&FIVE[..id - 1], &format!("removing {old}"));
    }

    fn replace(&mut self, id: usize) {
        let member = self.select(id);
        self.site.boot(member);
        self.site.step(&[ADMIN], "copy");
        self.site.step(&[member], "install");
        self.site.step(&[member], "start");
        self.verify(&THREE, &format!("replacing {member}"));
    }

    fn replace_certificates(&mut self) {
        certificates::renew(&mut self.site);
        certificates::rotate(&mut self.site);
        certificates::rotate_to_own_authority(&mut self.site);
        self.verify(&THREE, "replacing the certificates");
        // Only new connections show that the running members and the client have loaded the new files.
        self.rolling_restart(&THREE);
    }

    fn back_up_and_restore(&mut self) {
        self.site.step(&["zk1"], "backup");
        // A restore discards the writes after the last backup by design, so the client pauses before that
        // backup is taken.
        self.writer.ask("pause", "paused");
        self.site.run(ADMIN, "sh ensemble/shell.sh -server zk1.example.com:2281 sync /");
        self.site.step(&["zk1"], "backup");
        self.site.run(ADMIN, "sh ensemble/shell.sh deleteall /written");
        // The restore must not use the later backups of another member.
        self.site.run(
            "zk3",
            "oxkeeper backup --config /etc/oxkeeper/zoo.cfg --to /var/backups/oxkeeper --keep-days 7",
        );

        self.site.set("ZOO_CFG", "/etc/oxkeeper/zoo.cfg");
        self.site.step(&THREE, "restore-config");
        self.site.step(&THREE, "stop");
        self.site.set("BACKUP", "/var/backups/manual");
        let output = self.site.step(&["zk1"], "restore-first");
        for (variable, label) in [("ARCHIVE", "archive: "), ("ZXID", "--at "), ("EPOCH", "--epoch ")] {
            let (_, rest) = output.split_once(label).expect("the restore prints the value");
            self.site.set(variable, rest.split_whitespace().next().unwrap_or_default());
        }
        self.site.step(&["zk1"], "restore-copy");
        self.site.step(&THREE[1..], "restore-others");
        self.site.step(&THREE, "start");
        self.verify(&THREE, "the restore");
        // This step is one command of several lines, which `Site::step` would run separately.
        let check = manual::step("restore-check").join("\n");
        for member in THREE {
            let report = self.site.run(member, &check);
            assert!(report.contains("The ensemble is healthy"), "{member}: {report}");
        }
    }
}

fn operate(method: Method) {
    let part = format!("operating the tutorial's ensemble ({method:?})");
    if !is_full() {
        return not_run(&part, "`make process` runs it");
    }
    let site = need!(&part, Site::start(&FIVE));
    let mut operator = Operator::start(site, method);
    operator.add(4);
    operator.add(5);
    operator.remove(5);
    operator.remove(4);
    operator.replace(2);
    operator.replace_certificates();
    operator.back_up_and_restore();
}

#[test]
fn without_reconfig_a_client_loses_nothing() {
    operate(Method::Restart);
}

#[test]
fn with_reconfig_a_client_loses_nothing() {
    operate(Method::Reconfig);
}
