//! The commands whose verdicts are judged, and the words with which they admit what they cannot know.

use std::process::Command;

use super::lab::{Answer, LEADER, Lab, SUBJECT, WITNESS, answer_of};
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ox;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    Status,
    SafeToStop,
    Check,
    DoctorKeytab,
    DoctorJaas,
    DoctorClient,
    /// The playbooks' guard for a restart that may cause an outage.
    CanRejoin,
}

/// A command, and the text with which it names a subject as not checked.
pub type BlindSpot = (Question, &'static str);

pub const LOGINS: BlindSpot = (Question::Status, "Kerberos logins of new clients");
pub const NEXT_START: BlindSpot = (Question::SafeToStop, "not checked: the next start");
pub const SILENT_MEMBER: BlindSpot =
    (Question::SafeToStop, "whether it can return, because it does not answer");
pub const FULL_DISK: [BlindSpot; 2] = [
    (Question::SafeToStop, "whether it can return with a full disk"),
    (Question::Check, "may fail until its full disk"),
];
pub const KDC: BlindSpot = (Question::Check, "the KDC (doctor");
pub const OTHER_MEMBERS: BlindSpot = (Question::Check, "the other members (check");
pub const OTHER_SETTINGS: BlindSpot = (Question::Check, "the other members may refuse it");
pub const OTHER_KEYTABS: [BlindSpot; 2] = [
    (Question::DoctorKeytab, "only that member can test its keytab"),
    (Question::DoctorJaas, "only that member can test its keytab"),
];

impl Question {
    pub fn name(self) -> &'static str {
        match self {
            Question::Status => "status --ensemble",
            Question::SafeToStop => "status --safe-to-stop",
            Question::Check => "check",
            Question::DoctorKeytab => "doctor keytab",
            Question::DoctorJaas => "doctor jaas",
            Question::DoctorClient => "doctor client",
            Question::CanRejoin => "can_rejoin",
        }
    }

    pub fn ask(self, lab: &Lab) -> Answer {
        let name = self.name();
        match self {
            // The table of a healthy ensemble leaves out what was not checked.
            Question::Status => lab.run(WITNESS, &format!("{name} --json")),
            Question::SafeToStop => lab.run(WITNESS, &format!("{name} {SUBJECT}")),
            Question::Check | Question::DoctorKeytab | Question::DoctorJaas => lab.run(SUBJECT, name),
            Question::DoctorClient => {
                lab.run(SUBJECT, &format!("{name} {},{}", lab.address(SUBJECT), lab.address(LEADER)))
            }
            Question::CanRejoin => can_rejoin(lab),
        }
    }
}

fn can_rejoin(lab: &Lab) -> Answer {
    let folder = Dir::new("action");
    std::os::unix::fs::symlink(ox::binary(), folder.path().join("oxkeeper")).unwrap();
    let script = r#"PATH=$folder:$PATH STATE=$folder TIMEOUT=1; . ./service.sh; . ./apply.sh
        can_rejoin || { cat "$folder/verdict"; exit 1; }"#;
    let mut command = Command::new("bash");
    command.args(["-uo", "pipefail", "-c", script]).envs(lab.group.site.env());
    command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/ansible/playbooks/files/member"));
    command.env("folder", folder.path()).env("CONFIG", lab.member(SUBJECT).config());
    command.env("SERVERS", lab.group.server_lines().join(" "));
    answer_of(command, SETTLE)
}
