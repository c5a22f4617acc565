//! The command line of `oxkeeper setup`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueEnum};

use super::authority::KeyType;
use super::error::SetupError;
use super::names::{Host, Realm, User};
use super::plan::{GeneratedPolicies, Issuer, Preset, SetupPlan};

/// Write and maintain the files of an ensemble with Kerberos and TLS
///
/// Writes a directory for each host with zoo.cfg, myid, a JAAS file, a TLS key and certificate, and a script
/// that installs them. Also writes the kadmin commands that create the keytabs, and client settings for ZKFC,
/// YARN, HBase and Kafka, and an inventory for Ansible. The command does not use the network.
///
/// A later run on the same directory remembers the options, brings the files up to date, and prints "Nothing
/// changed." if they already were. See tutorial.md and ansible.md in the manual for the steps.
#[derive(Debug, Clone, Args)]
#[command(group = ArgGroup::new("task").conflicts_with("realm"), after_help = "\
Examples:
  oxkeeper setup --realm EXAMPLE.COM --out ensemble zk1.example.com zk2.example.com zk3.example.com
  oxkeeper setup --out ensemble --add zk4.example.com --observer
  oxkeeper setup --out ensemble --add zk4.example.com --remove zk1.example.com
  oxkeeper setup --out ensemble --renew
  oxkeeper setup --preset mrs --realm HADOOP.COM --out ensemble 192.168.0.11 192.168.0.12 192.168.0.13")]
pub(crate) struct SetupArgs {
    /// The members' fully qualified host names, as clients use them
    #[arg(value_name = "HOST", requires = "realm", conflicts_with = "task")]
    pub(super) hosts: Vec<Host>,
    /// The Kerberos realm; without hosts, it prepares an adopted site for Kerberos
    #[arg(long)]
    realm: Option<Realm>,
    /// The output directory: a new or empty one, or that of an earlier run
    #[arg(long, value_name = "DIR")]
    pub(super) out: PathBuf,
    /// The set of ports, paths and principals to use [default: standard]
    #[arg(long, value_enum)]
    preset: Option<Preset>,
    /// Allow membership changes without a restart; the server can then rewrite its zoo.cfg
    #[arg(long)]
    reconfig: bool,
    /// The name of the principal to create as the super user [default: zkadmin]
    #[arg(long, value_name = "NAME")]
    admin: Option<User>,
    /// Let other hosts read the metrics on port 7000, without authentication
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    remote_metrics: Option<bool>,
    /// Open the console to other hosts on port 8080, with HTTPS and Kerberos
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    console: Option<bool>,
    /// Reserve /zookeeper and the components' znodes for their owners [default in a new directory: enforce]
    #[arg(long, value_name = "MODE", value_enum)]
    policies: Option<GeneratedPolicies>,
    /// Derive session passwords from a generated secret instead of the automatic one [default in a new directory: true]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    session_secret: Option<bool>,
    /// Replace the session secret; install the files on all members after each step
    #[arg(long, value_name = "STEP", value_enum, group = "task")]
    pub(super) rotate_secret: Option<RotationStep>,
    /// Let the playbook "apply" enable the backup timer on all members
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    backups: Option<bool>,

    /// Add a host to the output directory of an earlier run
    #[arg(long, value_name = "HOST", group = "task", help_heading = MEMBERS)]
    pub(super) add: Option<Host>,
    /// With --add: the host does not vote until you promote it
    #[arg(long, requires = "add", help_heading = MEMBERS)]
    #[arg(conflicts_with_all = ["hosts", "promote", "import", "renew", "rotate_ca", "rotate_secret"])]
    pub(super) observer: bool,
    /// Make an observer a voter
    #[arg(long, value_name = "HOST", group = "task", help_heading = MEMBERS)]
    pub(super) promote: Option<Host>,
    /// Delete a member's files, including its keys; together with --add, this replaces the member
    #[arg(long, value_name = "HOST", conflicts_with_all = ["hosts", "realm", "stores"], help_heading = MEMBERS)]
    pub(super) remove: Option<Host>,

    /// Write certificate signing requests for your own certificate authority instead of creating a new
    /// authority
    #[arg(long, help_heading = CERTIFICATES)]
    pub(super) csr: bool,
    /// The certificate of your own authority; with --rotate-ca start, that of the new authority
    #[arg(long, value_name = "FILE", help_heading = CERTIFICATES)]
    pub(super) ca: Option<PathBuf>,
    /// Verify signed certificates (PEM, DER or PKCS#7), and give each to the host that requested it
    #[arg(long, value_name = "FILE", num_args = 1.., group = "task", help_heading = CERTIFICATES)]
    pub(super) import: Vec<PathBuf>,
    /// Create new keys and certificates, or signing requests, for these hosts [default: all]
    #[arg(long, value_name = "HOST", num_args = 0.., group = "task", help_heading = CERTIFICATES)]
    pub(super) renew: Option<Vec<Host>>,
    /// With --renew: renew only the certificates that expire within this many days
    #[arg(long, value_name = "DAYS", requires = "renew", help_heading = CERTIFICATES)]
    #[arg(conflicts_with_all = ["hosts", "add", "promote", "import", "rotate_ca", "rotate_secret"])]
    pub(super) within: Option<u16>,
    /// Replace the certificate authority; install the files on all members after each step
    #[arg(long, value_name = "STEP", value_enum, group = "task", help_heading = CERTIFICATES)]
    pub(super) rotate_ca: Option<RotationStep>,
    /// The type of new keys for the hosts [default: ec-p256]
    #[arg(long, value_name = "TYPE", value_enum, help_heading = CERTIFICATES)]
    key_type: Option<KeyType>,
    /// The number of days for which the hosts' new certificates are valid [default: 825]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=3650), help_heading = CERTIFICATES)]
    pub(super) days: Option<u16>,
    /// Accept a certificate or a setting that fails verification, with a warning
    #[arg(long, help_heading = CERTIFICATES)]
    pub(super) force: bool,

    /// For install.sh: write the stores of this host, whose files are in the working directory
    #[arg(long, value_name = "HOST", group = "task", requires = "installed", hide = true)]
    pub(super) stores: Option<Host>,
    /// For install.sh: the directory with the stores that are in use
    #[arg(long, value_name = "DIR", requires = "stores", hide = true)]
    pub(super) installed: Option<PathBuf>,
    /// For the playbook migrate: describe the member on this host, including its keys
    #[arg(long, value_name = "ZOO_CFG", group = "task", hide = true)]
    pub(super) describe: Option<PathBuf>,
    /// For the playbook migrate: create the directory from the descriptions of all members
    #[arg(long, value_name = "FILE", num_args = 1.., group = "task", hide = true)]
    pub(super) adopt: Vec<PathBuf>,
}

const MEMBERS: &str = "Member options";
const CERTIFICATES: &str = "Certificate options";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum RotationStep {
    /// Accept a new authority or secret in addition to the old one
    Start,
    /// Issue certificates or session passwords with the new one
    Switch,
    /// Stop accepting the old one
    Finish,
}

impl SetupArgs {
    /// Combines the options of this run with those that earlier runs have saved.
    pub(super) fn plan(&self, saved: Option<SetupPlan>) -> Result<SetupPlan, SetupError> {
        let mut plan = match (saved, &self.realm) {
            (Some(saved), _) => saved,
            (None, Some(realm)) if !self.hosts.is_empty() => SetupPlan {
                realm: Some(realm.clone()),
                preset: self.preset.unwrap_or(Preset::Standard),
                issuer: if self.csr { Issuer::Site } else { Issuer::Generated },
                reconfig: self.reconfig,
                admin: self.admin.clone(),
                policies: GeneratedPolicies::Enforce,
                session_secret: true,
                ..SetupPlan::default()
            },
            (None, _) if self.add.is_some() => return Err(SetupError::NothingToAddTo(self.out.clone())),
            (None, _) => return Err(SetupError::NoEnsemble(self.out.clone())),
        };
        if plan.adopted.is_some() {
            self.extend_adopted(&mut plan)?;
        }
        if let Some(option) = self.contradiction(&plan) {
            return Err(SetupError::FixedOption(option));
        }
        plan.remote_metrics = self.remote_metrics.unwrap_or(plan.remote_metrics);
        plan.console = self.console.unwrap_or(plan.console);
        plan.policies = self.policies.unwrap_or(plan.policies);
        plan.session_secret = self.session_secret.unwrap_or(plan.session_secret);
        plan.key_type = self.key_type.or(plan.key_type);
        plan.backups = self.backups.or(plan.backups);
        Ok(plan)
    }

    /// Applies the options that an adopted site had no first run to choose.
    fn extend_adopted(&self, plan: &mut SetupPlan) -> Result<(), SetupError> {
        for (option, value) in [("--console", self.console), ("--remote-metrics", self.remote_metrics)] {
            if value.is_some() {
                return Err(SetupError::OptionOfPresets(option));
            }
        }
        plan.realm = plan.realm.take().or_else(|| self.realm.clone());
        plan.admin = plan.admin.take().or_else(|| self.admin.clone());
        Ok(())
    }

    pub(super) fn changes_certificates(&self) -> bool {
        self.renew.is_some() || self.rotate_ca.is_some() || self.ca.is_some() || !self.import.is_empty()
    }

    /// Returns an option that only the first run can choose, and to which this run gives another value.
    fn contradiction(&self, plan: &SetupPlan) -> Option<&'static str> {
        [
            ("--realm", self.realm.as_ref().is_some_and(|realm| Some(realm) != plan.realm.as_ref())),
            ("--preset", self.preset.is_some_and(|preset| preset != plan.preset)),
            ("--admin", self.admin.is_some() && self.admin != plan.admin),
            ("--csr", self.csr && plan.issuer != Issuer::Site),
            ("--reconfig", self.reconfig && !plan.reconfig),
        ]
        .into_iter()
        .find_map(|(option, differs)| differs.then_some(option))
    }
}
