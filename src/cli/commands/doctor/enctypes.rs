//! Kerberos encryption types, and the check of their lists in `krb5.conf`.

use super::report::{DoctorReport, Finding};
use crate::auth::reason::Reason;
use crate::kerberos::keytab::enctype_name;
use crate::kerberos::krb5_conf::Krb5Conf;
use crate::kerberos::krb5_ffi::enctypes::EnctypeList;

/// The types that are offered to a KDC one at a time, to find out which keys a principal has.
pub(crate) const ALL: [i32; 8] = [18, 17, 20, 19, 26, 25, 23, 16];
/// The types that current Java and Kerberos releases reject: DES, triple DES and RC4.
pub(crate) const WEAK: [i32; 5] = [1, 3, 16, 23, 24];

/// Returns the types that a login on this machine offers to the KDC.
pub(super) fn for_logins() -> Vec<i32> {
    EnctypeList::Login.types().or_else(|| EnctypeList::Permitted.types()).unwrap_or_default()
}

/// Reports each list as the installed library reads it.
pub(super) fn check_lists(conf: &Krb5Conf, report: &mut DoctorReport) {
    for (list, label) in [
        (EnctypeList::Permitted, "encryption types"),
        (EnctypeList::Login, "types for logins"),
        (EnctypeList::Service, "types for services"),
    ] {
        let setting = list.setting();
        let is_set = conf.first(&["libdefaults", setting]).is_some();
        match list.types() {
            _ if !is_set && list != EnctypeList::Permitted => {}
            None => report.add_fact(label, "unknown, because libkrb5 does not report them"),
            Some(types) if types.is_empty() => report.add_finding(
                Finding::error(
                    Reason::KrbEnctype,
                    format!("{setting} has no type that the installed libkrb5 supports"),
                )
                .with_remedy(format!("remove {setting} from krb5.conf, or add the AES types to it")),
            ),
            Some(types) => {
                let source = if is_set { setting } else { "libkrb5's default list" };
                report.add_fact(label, format!("{} ({source})", format_types(&types)));
            }
        }
    }
}

/// Formats the names of `types` as a comma-separated list, or as `none` if there are none.
pub(crate) fn format_types(types: &[i32]) -> String {
    match types {
        [] => "none".to_owned(),
        types => types.iter().map(|&e| enctype_name(e)).collect::<Vec<_>>().join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_are_listed_by_name() {
        assert_eq!(format_types(&[]), "none");
        assert_eq!(format_types(&[18]), "aes256-cts-hmac-sha1-96");
    }
}
