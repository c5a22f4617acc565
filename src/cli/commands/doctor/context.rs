//! The state shared by all doctor checks.

use std::cell::RefCell;
use std::collections::BTreeMap;

use super::codes::Doc;
use super::kdc::Kdc;
use super::report::{DoctorReport, Finding};
use crate::host::server_config::ServerConfig;

pub(crate) struct DoctorContext {
    pub server: ServerConfig,
    /// The result of each KDC search, by realm. It is cached so that an unreachable KDC costs its timeout
    /// only once.
    pub kdc_cache: RefCell<BTreeMap<String, Option<Kdc>>>,
}

impl DoctorContext {
    pub(crate) fn new(server: ServerConfig) -> DoctorContext {
        DoctorContext { server, kdc_cache: RefCell::default() }
    }

    /// Adds a finding if the server's configuration is invalid.
    pub(crate) fn check_config(&self, report: &mut DoctorReport) {
        if let Some(why) = &self.server.config_error {
            report.add_finding(Finding::error(Doc::Config, why));
        }
    }

    /// Reports which `krb5.conf` is used, and adds a finding for each problem in it.
    pub(crate) fn check_krb5_conf(&self, report: &mut DoctorReport) {
        let paths: Vec<String> = self.server.krb5_paths.iter().map(|p| p.display().to_string()).collect();
        report.add_fact("krb5.conf", format!("{} ({})", paths.join(":"), self.server.krb5_source));
        for complaint in &self.server.krb5.problems {
            let finding = if self.server.krb5.files.is_empty() && self.server.krb5.default_realm().is_none() {
                Finding::error(Doc::Krb5Conf, complaint)
            } else {
                Finding::warning(Doc::Krb5Conf, complaint)
            };
            report.add_finding(finding);
        }
        match crate::kerberos::default_realm(&self.server.settings, &self.server.krb5) {
            Some(realm) => report.add_fact("default realm", realm),
            None => report.add_finding(
                Finding::error(Doc::NoRealm, format!("{} has no default_realm", paths.join(":")))
                    .with_remedy(format!(
                        "add to {}: [libdefaults] default_realm = {}",
                        paths.join(":"),
                        self.likely_realm()
                    )),
            ),
        }
    }

    fn likely_realm(&self) -> String {
        self.server.krb5.realms().first().map_or_else(|| "<REALM>".to_owned(), ToString::to_string)
    }
}
