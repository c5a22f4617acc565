//! `oxkeeper setup`: generates the files for a new ensemble with Kerberos and TLS, given the names of its
//! hosts.
//!
//! The command works in a single output directory, where it only ever creates files, and does not use the
//! network. The options of the first run are saved in `setup.json`, and the list of members is derived from
//! the directories under `hosts`. Adding a host therefore does not change any existing file.

mod authority;
mod clients;
mod directory;
mod error;
mod hosts;
mod names;
mod plan;
mod template;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use clap::Args;

use authority::CertificateAuthority;
use directory::File;
use error::SetupError;
use names::{Host, Realm, User};
use plan::{Issuer, Member, Preset, SetupPlan};

/// Write the files for a new ensemble with Kerberos and TLS
///
/// Writes a directory for each host with zoo.cfg, myid, a JAAS file, a TLS key and certificate, and a script
/// that installs them. Also writes the kadmin commands that create the keytabs, and client settings for ZKFC,
/// YARN, HBase and Kafka. The command does not use the network and never overwrites a file. See tutorial.md
/// in the manual for the steps.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  oxkeeper setup --realm EXAMPLE.COM --out ensemble zk1.example.com zk2.example.com zk3.example.com
  oxkeeper setup --out ensemble --add zk4.example.com
  oxkeeper setup --preset mrs --realm HADOOP.COM --out ensemble 192.168.0.11 192.168.0.12 192.168.0.13")]
pub(crate) struct SetupArgs {
    /// The members' fully qualified host names, as clients use them
    #[arg(value_name = "HOST", required_unless_present = "add")]
    hosts: Vec<Host>,
    /// The Kerberos realm
    #[arg(long, required_unless_present = "add")]
    realm: Option<Realm>,
    /// The output directory; it must be new or empty, except with --add
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Add a host to the output directory of an earlier run
    #[arg(long, value_name = "HOST", conflicts_with_all = ["hosts", "realm", "preset", "csr", "reconfig", "admin"])]
    add: Option<Host>,
    /// The set of ports, paths and principals to use
    #[arg(long, value_enum, default_value_t = Preset::Standard)]
    preset: Preset,
    /// Write certificate signing requests for your own certificate authority instead of creating a new
    /// authority
    #[arg(long)]
    csr: bool,
    /// Allow membership changes without a restart; the server can then rewrite its zoo.cfg
    #[arg(long)]
    reconfig: bool,
    /// The name of the principal to create as the super user [default: zkadmin]
    #[arg(long, value_name = "NAME")]
    admin: Option<User>,
    /// The number of days for which the hosts' certificates are valid
    #[arg(long, value_name = "DAYS", default_value_t = 825, value_parser = clap::value_parser!(u16).range(1..=3650))]
    days: u16,
}

/// Runs `oxkeeper setup` and returns the exit code.
pub(crate) fn run(args: &SetupArgs) -> i32 {
    match execute(args) {
        Ok(report) => {
            print!("{report}");
            0
        }
        Err(error) => {
            eprintln!("oxkeeper setup: {error}");
            error.exit_code()
        }
    }
}

/// Writes the files, and returns the instructions to print for the operator.
fn execute(args: &SetupArgs) -> Result<String, SetupError> {
    match (&args.add, &args.realm) {
        (Some(host), _) => add(&args.out, host, args.days),
        (None, Some(realm)) => create(args, realm),
        (None, None) => unreachable!("the parser requires --realm without --add"),
    }
}

fn create(args: &SetupArgs, realm: &Realm) -> Result<String, SetupError> {
    let plan = SetupPlan {
        realm: realm.clone(),
        preset: args.preset,
        issuer: if args.csr { Issuer::Site } else { Issuer::Generated },
        reconfig: args.reconfig,
        admin: args.admin.clone(),
    };
    let mut members = Vec::new();
    for host in &args.hosts {
        members.push(plan.admit(host, &members)?);
    }
    let authority = match plan.issuer {
        Issuer::Generated => Some(CertificateAuthority::generate(realm)?),
        Issuer::Site => None,
    };

    let mut files = clients::files(&plan, &members);
    files.extend(hosts::admin_scripts(&plan));
    if let Some(authority) = &authority {
        let certificate = authority.certificate_pem()?;
        files.push(File::private(directory::CA_KEY, authority.key_pem()?));
        files.push(File::public(directory::CA_CERTIFICATE, certificate.clone()));
        files.push(File::public("clients/ca.pem", certificate));
    }
    for member in &members {
        let lines = plan.server_lines(&members, None);
        files.extend(hosts::files(&plan, member, &lines, authority.as_ref(), args.days)?);
    }
    // Written last, so that `--add` refuses a directory that was left incomplete.
    files.push(directory::plan_file(&plan));
    directory::create_empty(&args.out)?;
    directory::write(&args.out, &files)?;

    let mut report = format!("Wrote the files for {} hosts to {}.\n", members.len(), args.out.display());
    if members.len() < 3 {
        report += "Note: an ensemble needs three members to survive the loss of one.\n";
    } else if members.len() % 2 == 0 {
        report += "Note: an ensemble with an even number of members tolerates no more failures than one with \
             one member fewer.\n";
    }
    report += &next_steps(&plan, &args.out, "HOST");
    report += "  - On each host: systemctl enable --now oxkeeper\n";
    report +=
        &format!("  - Configure the clients with the files in {}\n", args.out.join("clients").display());
    Ok(report)
}

fn add(out: &Path, host: &Host, days: u16) -> Result<String, SetupError> {
    let plan = directory::read_plan(out)?;
    let mut members = directory::read_members(out)?;
    let member = plan.admit(host, &members)?;
    members.push(member.clone());
    let authority = match plan.issuer {
        Issuer::Generated => Some(directory::read_authority(out)?),
        Issuer::Site => None,
    };
    let lines = plan.server_lines(&members, Some(&member));
    directory::write(out, &hosts::files(&plan, &member, &lines, authority.as_ref(), days)?)?;

    let Member { id, host } = &member;
    let mut report = format!("Wrote the files for {host}, which is member {id}.\n");
    report += &next_steps(&plan, out, host.as_str());
    report += &format!("  - Add it to the ensemble as described in members.md, with ID={id} HOST={host}\n");
    report += &format!("  - Give the clients the new connect string: {}\n", plan.connect_string(&members));
    Ok(report)
}

fn next_steps(plan: &SetupPlan, out: &Path, host: &str) -> String {
    let folder = out.join(directory::HOSTS).join(host);
    let folder = folder.display();
    let mut steps = "Next:\n".to_owned();
    if plan.issuer == Issuer::Site {
        steps += &format!(
            "  - Have {folder}/server.csr signed for server and client authentication.\n    \
             Save the signed certificate as server.crt and your authority's certificate as ca.pem in that\n    \
             directory, and copy ca.pem to {}\n",
            out.join("clients").display()
        );
    }
    steps += &match plan.preset {
        Preset::Standard => format!("  - Create the keytabs: sh {}\n", out.join("kadmin.sh").display()),
        Preset::Mrs => format!("  - Copy the cluster's ZooKeeper keytab to {folder}/zookeeper.keytab\n"),
    };
    steps + &format!("  - Copy {folder} to its host, and run its install.sh there as root\n")
}
