//! `oxkeeper doctor kerberos`, which checks `krb5.conf`, the KDCs, the clock and the ticket cache.
//!
//! It modifies nothing and does not authenticate as any principal.

use clap::Args;

use super::codes::Doc;
use super::context::DoctorContext;
use super::kdc::now;
use super::kdcs;
use super::report::{DoctorReport, Finding};
use crate::kerberos::krb5_ffi;

/// Check krb5.conf, the KDCs, the clock and the encryption types
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor kerberos --realm EXAMPLE.COM")]
pub(crate) struct KerberosArgs {
    /// Realm to check [default: default_realm in krb5.conf]
    #[arg(long)]
    pub realm: Option<String>,
    /// Ticket cache to check [default: the current user's cache]
    #[arg(long)]
    pub ccache: Option<String>,
}

/// Runs the checks and adds the results to `report`.
pub(crate) fn run(args: &KerberosArgs, here: &DoctorContext, report: &mut DoctorReport) {
    here.check_krb5_conf(report);
    check_replay_cache(report);
    super::enctypes::check_lists(&here.server.krb5, report);
    if let Some(realm) = args.realm.as_deref().or(here.server.krb5.default_realm()) {
        kdcs::examine(here, realm, report);
    }
    check_ticket_cache(args.ccache.as_deref(), report);
}

/// Checks that the ticket-granting ticket in `cache` is valid and can be renewed.
fn check_ticket_cache(cache: Option<&str>, report: &mut DoctorReport) {
    let named = cache.unwrap_or("default");
    let tgt = match krb5_ffi::read_tgt(cache) {
        Ok(tgt) => tgt,
        // It is normal for the default cache to be empty or missing. That is an error only for a cache that
        // the user specified.
        Err(why) if cache.is_none() => return report.add_fact("ticket cache", format!("{named}: {why}")),
        Err(why) => return report.add_finding(Finding::error(Doc::NoTicket, format!("{named}: {why}"))),
    };
    let left = tgt.end - now();
    let principal = &tgt.principal;
    if left <= 0 {
        let what = format!("the ticket of {principal} expired {} s ago", -left);
        return report
            .add_finding(Finding::error(Doc::NoTicket, what).with_remedy(format!("kinit {principal}")));
    }
    // A ticket counts as renewable only if renewing would extend its lifetime.
    let renewable = tgt.renew_till.map(|till| till - now()).filter(|renew| *renew > left);
    let renewal = match renewable {
        Some(renew) => format!("renewable for {renew} s"),
        None => "not renewable".to_owned(),
    };
    report.add_fact("ticket cache", format!("{named}: {principal}, valid for {left} s, {renewal}"));
    report.add_findings(unreadable_for_java(cache, principal));
    if renewable.is_none() {
        let realm = principal.rsplit_once('@').map_or("", |(_, realm)| realm);
        let what = format!("the ticket of {principal} expires in {left} s and cannot be renewed beyond that");
        let remedy = format!(
            "kinit -r 7d {principal}; if the ticket is still not renewable, run on the KDC: \
             kadmin.local -q 'modprinc -maxrenewlife 7d krbtgt/{realm}' and kadmin.local -q 'modprinc \
             -maxrenewlife 7d {principal}' (FusionInsight and MRS: set kdc_renew_lifetime and \
             kdc_max_renewable_life in KrbServer)"
        );
        report.add_finding(Finding::warning(Doc::NotRenewable, what).with_remedy(remedy));
    }
}

/// Returns a warning if the ticket of `principal` is in a type of cache that Java lacks, such as `KEYRING` or `KCM`.
fn unreadable_for_java(cache: Option<&str>, principal: &str) -> Option<Finding> {
    let name = krb5_ffi::full_cache_name(cache).ok().filter(|name| !name.starts_with("FILE:"))?;
    // Java ignores default_ccache_name in krb5.conf, so it may find a ticket in its own default file.
    let java_default = format!("FILE:/tmp/krb5cc_{}", rustix::process::getuid().as_raw());
    let has_other_ticket = cache.is_none()
        && std::env::var_os("KRB5CCNAME").is_none()
        && krb5_ffi::read_tgt(Some(&java_default))
            .is_ok_and(|tgt| tgt.principal == principal && tgt.end > now());
    let what = format!("the ticket of {principal} is in the cache {name}, which Java cannot read");
    (!has_other_ticket).then(|| Finding::warning(Doc::CacheType, what))
}

/// Warns about environment variables and JVM flags that disable the Kerberos replay cache.
fn check_replay_cache(report: &mut DoctorReport) {
    let off = |value: &str| value == "none" || value.starts_with("none:");
    for name in ["KRB5RCACHETYPE", "KRB5RCACHENAME"] {
        if let Ok(value) = std::env::var(name)
            && off(&value)
        {
            let what = format!("{name}={value} is set in the environment");
            report.add_finding(Finding::warning(Doc::ReplayOff, what).with_remedy(format!("unset {name}")));
        }
    }
    for name in ["JVMFLAGS", "SERVER_JVMFLAGS"] {
        let flags = std::env::var(name).unwrap_or_default();
        if flags.contains("-Dsun.security.krb5.rcache=none") {
            let what = format!("{name} contains -Dsun.security.krb5.rcache=none");
            let remedy = format!("remove -Dsun.security.krb5.rcache=none from {name}");
            report.add_finding(Finding::warning(Doc::ReplayOff, what).with_remedy(remedy));
        }
    }
}
