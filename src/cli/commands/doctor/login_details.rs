//! Explains the result of a login, and asks a listed KDC for the details that libkrb5 does not reveal.
//!
//! # Invariants
//!
//! * Only [`key_expiry`] presents a key, and only one that a KDC has just accepted.

use super::codes::Doc;
use super::context::DoctorContext;
use super::enctypes::{ALL, WEAK, for_logins, format_types};
use super::kdc::now;
use super::kdcs;
use super::keytab_principal::KeytabPrincipal;
use super::report::Finding;
use super::tickets::DoctorTickets;
use crate::auth::reason::Reason;
use crate::common::output::counted;
use crate::kerberos::TicketKey;
use crate::kerberos::kdc::{AsRequest, KdcResponse, code};
use crate::kerberos::keytab::KeytabEntry;
use crate::kerberos::krb5_ffi::KrbError;
use crate::kerberos::krb5_ffi::enctypes::EnctypeList;

/// A warning is reported if a key expires within this many days.
const WARN_DAYS: i64 = 30;
const DAY_S: i64 = 86_400;

/// Asks for a ticket-granting ticket. Returns `None` if no listed KDC answers.
fn ask(
    name: &str,
    enctypes: &[i32],
    preauth: Option<(&KeytabEntry, i64)>,
    here: &DoctorContext,
) -> Option<KdcResponse> {
    let (client, realm) = name.rsplit_once('@')?;
    let service = format!("krbtgt/{realm}");
    kdcs::find(here, realm)?
        .ask(&AsRequest { client, service: &service, realm, enctypes, preauth, filler: 0 })
        .ok()
}

/// Returns whether the KDC answers a request without a key with anything but the error `refusal`.
fn passes(name: &str, enctypes: &[i32], refusal: i64, here: &DoctorContext) -> bool {
    ask(name, enctypes, None, here)
        .is_some_and(|answer| !matches!(answer, KdcResponse::Error(e) if e.code == refusal))
}

/// Returns a finding if the password of a principal that has just authenticated expires soon.
pub(super) fn key_expiry(
    principal: &KeytabPrincipal,
    here: &DoctorContext,
    tickets: &mut DoctorTickets,
) -> Option<Finding> {
    let KeytabPrincipal { name, keys, .. } = principal;
    let newest = keys.iter().map(|key| key.kvno).max()?;
    let key_of = |enctype: &i32| keys.iter().find(|key| key.kvno == newest && key.enctype == *enctype);
    let mut enctypes = for_logins();
    enctypes.retain(|enctype| key_of(enctype).is_some());
    let mut answer = ask(name, &enctypes, None, here)?;
    if let KdcResponse::Error(demand) = &answer {
        let key = demand.enctypes.iter().find_map(key_of)?;
        answer = ask(name, &[key.enctype], Some((key, demand.time)), here)?;
    }
    let reply = match answer {
        KdcResponse::Reply(reply) => reply,
        KdcResponse::Error(error) if error.code == code::PREAUTH_FAILED => {
            tickets.record_rejection();
            let what = format!("{name}: one KDC accepts the key, but another rejects it");
            return Some(Finding::warning(Doc::KeytabStale, what).with_remedy("wait until the KDCs agree"));
        }
        KdcResponse::Error(_) => return None,
    };
    let left = keys.iter().find_map(|key| reply.key_expiry(key))? - now();
    let what = format!("{name}: expires in {}", counted(left.max(0) / DAY_S, "day"));
    (left < WARN_DAYS * DAY_S).then(|| Finding::warning(Doc::KeyExpires, what))
}

/// Explains the failed login of a principal that the KDC knows.
pub(super) fn failure(principal: &KeytabPrincipal, error: &KrbError, here: &DoctorContext) -> Finding {
    let name = &principal.name;
    let what = format!("{name}: {error}");
    let export = principal.export_remedy();
    match error.kdc_code() {
        _ if error.is_wrong_key() => match key_at_kdc(name, here) {
            Some(key) => principal.undecryptable(key),
            None => Finding::error(Doc::KeytabStale, what).with_remedy(export),
        },
        _ if error.is_missing_key() => {
            let what = format!("{what}; the KDC uses none of these keys: {}", principal.describe_keys());
            Finding::error(Reason::KrbNoKey, what).with_remedy(export)
        }
        Some(code::ENCTYPE_UNSUPPORTED) => no_common_enctype(principal, here),
        Some(code::CLIENT_REVOKED) => Finding::error(Doc::PrincipalLocked, what).with_remedy(format!(
            "unlock and enable the account (MIT: kadmin.local -q 'modprinc -unlock +allow_tix {name}'; Active \
             Directory: Unlock-ADAccount and Enable-ADAccount)"
        )),
        Some(code::KEY_EXPIRED) => Finding::error(Doc::KeyExpired, what).with_remedy(format!(
            "use a password that does not expire (MIT: kadmin.local -q 'modprinc -pwexpire never {name}'; Active \
             Directory: Set-ADUser -PasswordNeverExpires $true; FusionInsight and MRS: a user of type \
             Machine-Machine), or change it and export the keytab again"
        )),
        Some(code::CLOCK_SKEW) => Finding::error(Reason::KrbSkew, what),
        Some(_) => Finding::error(Doc::KdcRefuses, what),
        None => Finding::unanswered(what),
    }
}

/// Returns the version of a key that the keytab lacks. Only a KDC that needs no pre-authentication reveals it.
fn key_at_kdc(name: &str, here: &DoctorContext) -> Option<TicketKey> {
    let (client, realm) = name.rsplit_once('@')?;
    let request = AsRequest { client, service: client, realm, enctypes: &ALL, preauth: None, filler: 0 };
    let KdcResponse::Reply(reply) = kdcs::find(here, realm)?.ask(&request).ok()? else { return None };
    Some(TicketKey { enctype: reply.service_enctype, kvno: reply.service_kvno, is_held: false })
}

/// Offers each type to the KDC separately, to list the KDC's types next to those of this machine and the keytab.
fn no_common_enctype(principal: &KeytabPrincipal, here: &DoctorContext) -> Finding {
    let name = &principal.name;
    let select = |is_selected: &dyn Fn(&i32) -> bool| ALL.into_iter().filter(is_selected).collect::<Vec<_>>();
    let allowed = for_logins();
    let has_login_list = here.server.krb5.first(&["libdefaults", EnctypeList::Login.setting()]).is_some();
    let setting = if has_login_list { EnctypeList::Login } else { EnctypeList::Permitted }.setting();
    let kdc = select(&|enctype| passes(name, &[*enctype], code::ENCTYPE_UNSUPPORTED, here));
    let held = select(&|enctype| principal.keys.iter().any(|key| key.enctype == *enctype));
    let what = format!(
        "{name}: this machine allows {}; the listed KDCs offer {}; the keytab has {}; in common: {}",
        format_types(&allowed),
        format_types(&kdc),
        format_types(&held),
        format_types(&select(&|enctype| [&allowed, &kdc, &held].iter().all(|list| list.contains(enctype))))
    );
    let remedy = match select(&|enctype| kdc.contains(enctype) && !WEAK.contains(enctype)).as_slice() {
        [] => format!("create AES keys by changing the password, and {}", principal.export_remedy()),
        strong => format!(
            "set in [libdefaults] of krb5.conf: {setting} = {}",
            format_types(strong).replace(", ", " ")
        ),
    };
    Finding::error(Reason::KrbEnctype, what).with_remedy(remedy)
}

/// Suggests the lower-case form or the form without a host, if the KDC knows one of those.
pub(super) fn unknown_principal(name: &str, here: &DoctorContext) -> Finding {
    let (local, realm) = name.rsplit_once('@').unwrap_or((name, ""));
    let short = local.split('/').next().unwrap_or(local);
    let others = [format!("{}@{realm}", local.to_lowercase()), format!("{short}@{realm}")];
    let remedy = match others
        .iter()
        .find(|other| *other != name && passes(other, &ALL, code::CLIENT_UNKNOWN, here))
    {
        Some(near) => format!("use {near}, which the KDC knows"),
        None => format!(
            "correct the name, or create it (MIT: kadmin.local -q 'addprinc -randkey {name}'; Active Directory: \
             make it an account's userPrincipalName)"
        ),
    };
    Finding::error(Doc::PrincipalUnknown, format!("{name}: not in the KDC's database")).with_remedy(remedy)
}
