//! What `oxkeeper setup` prints: warnings, the changed files, and the operator's next steps.

use std::path::PathBuf;

use super::args::SetupArgs;
use super::directory::{CERTIFICATE, CLIENTS, NEXT_KEY, REQUEST, TRUST_STORE};
use super::error::SetupError;
use super::plan::{HOSTS, Member, Preset, Rotation, SetupPlan};
use super::session_secret::{SESSION_SECRET, SecretRotation};

pub(super) struct Warnings {
    lines: Vec<String>,
    force: bool,
}

impl Warnings {
    pub(super) fn new(force: bool) -> Self {
        Warnings { lines: Vec::new(), force }
    }

    pub(super) fn lines(&self) -> &[String] {
        &self.lines
    }

    /// Adds a warning, unless another member has caused the same one.
    pub(super) fn push(&mut self, line: String) {
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }

    /// Fails with `error`, or only warns if the operator has passed `--force`.
    pub(super) fn refuse(&mut self, error: SetupError) -> Result<(), SetupError> {
        if !self.force {
            // A rotation to the site's authority waits for its certificates in this way, which is no reason for force.
            let is_expected = matches!(error, SetupError::AuthorityInUse(_));
            return Err(if is_expected { error } else { SetupError::Refused(Box::new(error)) });
        }
        self.push(error.to_string());
        Ok(())
    }

    /// Warns about names in the principals of new members that are legal, but usually a mistake.
    pub(super) fn check_names(&mut self, plan: &SetupPlan, added: &[Member]) {
        let Some(realm) = plan.realm.as_ref().map(ToString::to_string) else { return };
        let upper = realm.to_ascii_uppercase();
        if !added.is_empty() && realm != upper {
            self.push(format!(
                "the realm {realm} has lower-case letters, and realms are case-sensitive; if klist shows \
                 {upper}, start again with that spelling in a new directory"
            ));
        }
        for Member { host, .. } in added.iter().filter(|member| !member.host.as_str().contains('.')) {
            self.push(format!(
                "{host} is not a fully qualified name, so its certificate and principal will not match for \
                 clients that use the full name; use the name that `hostname -f` prints on that host"
            ));
        }
    }
}

/// The state of the output directory after a run.
pub(super) struct Outcome<'a> {
    pub args: &'a SetupArgs,
    pub plan: &'a SetupPlan,
    pub members: &'a [Member],
    pub changed: &'a [PathBuf],
    pub secret_rotation: SecretRotation,
}

impl Outcome<'_> {
    pub(super) fn of_first_run(&self) -> String {
        let count = self.members.len();
        let out = self.args.out.display();
        let mut report = format!("Wrote the files for {count} hosts to {out}.\n");
        if count < 3 {
            report += "Note: an ensemble needs three members to survive the loss of one.\n";
        } else if count.is_multiple_of(2) {
            report += "Note: an ensemble with an even number of members tolerates no more failures than one \
                 with one member fewer.\n";
        }
        let mut steps = self.missing_credentials();
        steps.push(self.install_step(""));
        steps.push("On each host: systemctl enable --now oxkeeper".to_owned());
        steps.push(format!("Configure the clients with the files in {out}/{CLIENTS}"));
        report + &list(&steps) + &self.playbook_hint()
    }

    pub(super) fn of_later_run(&self) -> String {
        let out = self.args.out.display();
        let mut report = String::new();
        for path in self.changed {
            report += &format!("changed: {}\n", self.args.out.join(path).display());
        }
        if self.changed.is_empty() {
            report += "Nothing changed.\n";
        }
        let mut steps = self.missing_credentials();
        let added = self.members.iter().find(|member| self.changed.contains(&member.folder().join("myid")));
        if let Some(Member { id, host }) = added {
            report += &format!("Wrote the files for {host}, which is member {id}.\n");
            if !self.plan.observers.contains(host) {
                report += "Note: it votes from the start, so all members must be restarted together. To keep \
                     the ensemble serving, use the playbook, or remove it and add it again with --observer.\n";
            }
            steps
                .push(format!("Add it to the ensemble as described in members.md, with ID={id} HOST={host}"));
            steps.push(match self.plan.adopted {
                Some(_) => format!("Add {host} to the clients' connect strings"),
                None => format!(
                    "Give the clients the new connect string: {}",
                    self.plan.connect_string(self.members)
                ),
            });
        } else if let Some(host) = self.args.promote.as_ref().filter(|_| !self.changed.is_empty()) {
            if !self.plan.reconfig {
                steps.push(self.install_step(""));
                steps.push(format!("Restart one member at a time, {host} first and the leader last"));
            }
        } else if self.has_changed_host_file(&["zoo.cfg", "jaas.conf", SESSION_SECRET]) {
            steps.push(self.install_step(""));
        } else if self.has_changed_host_file(&[CERTIFICATE, TRUST_STORE]) {
            steps.push(self.install_step(" (with --certificates if the member is already installed)"));
        }
        if let Some(host) = self.args.remove.as_ref().filter(|_| !self.changed.is_empty()) {
            steps.push(format!("Remove {host} from the ensemble as described in members.md"));
        }
        if self.changed.iter().any(|path| path.starts_with(CLIENTS)) {
            steps.push(format!("Copy the changed files in {out}/{CLIENTS} to the clients"));
        }
        steps.extend(self.rotation_steps());
        report += &list(&steps);
        if self.changed.iter().any(|path| path.starts_with(HOSTS)) {
            report += &self.playbook_hint();
        }
        report
    }

    fn rotation_steps(&self) -> Vec<String> {
        let authority = self.plan.rotation.map(|rotation| match rotation {
            Rotation::Started(_) => ("all members and clients have the new ca.pem", "ca switch"),
            Rotation::Switched => ("all members have their new certificates", "ca finish"),
        });
        let secret = match self.secret_rotation {
            SecretRotation::Started => Some(("all members have reloaded the new secret", "secret switch")),
            SecretRotation::Switched => {
                Some(("all clients have reconnected, as security.md describes", "secret finish"))
            }
            SecretRotation::Idle | SecretRotation::Manual => None,
        };
        let out = self.args.out.display();
        let line =
            |(condition, step)| format!("When {condition}: oxkeeper setup --out {out} --rotate-{step}");
        authority.into_iter().chain(secret).map(line).collect()
    }

    fn playbook_hint(&self) -> String {
        let out = self.args.out.display();
        format!(
            "Ansible can do the steps on the members: ansible-playbook -i {out}/inventory oxkeeper.ensemble.apply\n"
        )
    }

    fn has_changed_host_file(&self, names: &[&str]) -> bool {
        self.changed
            .iter()
            .any(|path| path.starts_with(HOSTS) && names.iter().any(|name| path.ends_with(name)))
    }

    fn install_step(&self, remark: &str) -> String {
        let out = self.args.out.display();
        format!("Copy {out}/{HOSTS}/HOST to its host, and run its install.sh there as root{remark}")
    }

    /// Returns the steps that provide the certificates and keytabs that the hosts still lack.
    fn missing_credentials(&self) -> Vec<String> {
        let out = self.args.out.display();
        let folders = || self.members.iter().map(|member| self.args.out.join(member.folder()));
        let is_missing = |name: &str| folders().any(|folder| !folder.join(name).exists());
        let mut steps: Vec<String> = folders()
            .filter(|folder| folder.join(REQUEST).exists())
            .filter(|folder| folder.join(NEXT_KEY).exists() || !folder.join(CERTIFICATE).exists())
            .map(|folder| {
                format!("Have {}/{REQUEST} signed for server and client authentication", folder.display())
            })
            .collect();
        if !steps.is_empty() {
            let authority = if is_missing(TRUST_STORE) { " --ca FILE" } else { "" };
            steps.push(format!(
                "Import the certificates: oxkeeper setup --out {out}{authority} --import FILE..."
            ));
        }
        let services = self.plan.services();
        for (_, keytab) in
            services.iter().filter(|(_, keytab)| self.plan.realm.is_some() && is_missing(keytab))
        {
            steps.push(match self.plan.preset {
                Preset::Standard => format!("Create the keytabs: sh {out}/kadmin.sh"),
                Preset::Mrs => format!("Copy the cluster's keytab to {out}/{HOSTS}/HOST/{keytab}"),
            });
        }
        steps.dedup();
        steps
    }
}

fn list(steps: &[String]) -> String {
    if steps.is_empty() { String::new() } else { format!("Next:\n  - {}\n", steps.join("\n  - ")) }
}
