//! States of `zoo.cfg` and the session secret.

use super::{corrupt, put_back};
use crate::members::lab::{Lab, PATIENCE, SUBJECT, VOTERS, WITNESS};
use crate::members::question::NEXT_START;
use crate::members::state::{State, fault, healthy, warning};
use crate::support::raw_client::Wire;
use crate::support::secrets::install;
use crate::support::wait::retry;

/// The switches of what-differs.md. Each is tried alone, and through a change of the leader.
const SWITCHES: [&str; 10] = [
    "electionHoldMs=0",
    "shutdownDrainMs=0",
    "linearizableSync=false",
    "selfRepair=false",
    "digest.enabled=false",
    "memory.maxDataMb=0",
    "client.certReload=false",
    "sslQuorumReloadCertFiles=false",
    "sessionsWithoutLogin.timeoutMs=60000",
    "process.coreDumps=true",
];

pub fn rows() -> Vec<State> {
    let mut rows = vec![
        healthy("no leases", |lab| lab.elect(SUBJECT)).settings("peerSilenceMs=0\nsessionLeases=false"),
        warning(
            "a setting that needs a restart",
            |lab| reload_with(lab, "snapCount=5000"),
            |lab| lab.restart(SUBJECT),
        )
        .reports("restart_pending"),
        warning("ACLs are skipped", |_| (), enable_acls).settings("skipACL=yes").reports("acls_disabled"),
        fault(
            "an invalid setting",
            |lab| reload_with(lab, "tickTime=soon"),
            |lab| reload_with(lab, "tickTime"),
        )
        .reports("config_rejected"),
        fault(
            "sessionLeases=false alone, not reloaded",
            |lab| lab.configure(SUBJECT, "sessionLeases=false"),
            |lab| lab.configure(SUBJECT, "sessionLeases"),
        )
        .unknown(&[NEXT_START]),
        fault(
            "a corrupt session secret",
            |lab| corrupt(&lab.file(SUBJECT, "secret")),
            |lab| put_back(&lab.file(SUBJECT, "secret")),
        )
        .before_start(use_secret)
        .reports("startup_file_unusable"),
        warning("a session with the previous secret", rotate_secret, close_session)
            .settings("sessionRequireClientSASLAuth=false")
            .before_start(use_secret)
            .reported_by(WITNESS, "old_session_secret"),
        fault("one host has used up maxClientCnxns", use_all_connections, |lab| lab.held.clear())
            .settings("maxClientCnxns=5\nsessionRequireClientSASLAuth=false"),
        healthy("an ACL locks clients out of a znode", |lab| {
            let output = lab.shell(SUBJECT, "create /fenced x sasl:other:cdrwa\nget /fenced\n", PATIENCE);
            assert!(output.contains("Insufficient permission"), "{output}");
        }),
    ];
    rows.extend(SWITCHES.map(|line| healthy(line, |lab| lab.elect(SUBJECT)).settings(line)));
    rows
}

fn reload_with(lab: &mut Lab, lines: &str) {
    lab.configure(SUBJECT, lines);
    lab.reload(SUBJECT);
}

fn use_all_connections(lab: &mut Lab) {
    for _ in 0..5 {
        let client =
            retry(PATIENCE, || Wire::connect(lab.member(WITNESS).port(), 120_000).map_err(|e| e.to_string()));
        lab.held.push(Box::new(client.unwrap()));
    }
}

fn enable_acls(lab: &mut Lab) {
    lab.configure(SUBJECT, "skipACL");
    lab.restart(SUBJECT);
}

fn use_secret(lab: &mut Lab) {
    VOTERS.into_iter().for_each(|id| install(&lab.file(id, "secret"), "a".repeat(32)));
    lab.set_all("sessionSecret.file={home}/secret");
}

fn rotate_secret(lab: &mut Lab) {
    lab.held.push(Box::new(Wire::connect(lab.member(WITNESS).port(), 120_000).unwrap()));
    for id in VOTERS {
        install(&lab.file(id, "secret"), ["b".repeat(32), "a".repeat(32)].join("\n"));
        assert!(lab.reload(id).is_success);
    }
}

fn close_session(lab: &mut Lab) {
    lab.held.pop().unwrap().downcast::<Wire>().unwrap().close().unwrap();
}
