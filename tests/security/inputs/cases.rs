//! The inputs, what is done to them, and how a member must report it.

use std::fs;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use super::ensemble::{Ensemble, HOST, UNLISTED_SERIAL, now, replace};
use crate::support::pki::Authority;
use crate::support::ports;

/// How long a certificate or a list that is to expire remains valid, in seconds. It must be loaded in time.
const SHORT_LIFE_S: i64 = 8;
/// How long both servers use a list after its `nextUpdate`, in seconds.
const LIST_GRACE_S: i64 = 15 * 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    Krb5Conf,
    Keytab,
    Jaas,
    KeyStore,
    TrustStore,
    Crl,
    Groups,
    SessionSecret,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    Removed,
    Corrupted,
    /// The file is well-formed, but no longer matches the world around it.
    Stale,
    /// The version in use reaches the end of its validity, so there is none to fall back on.
    Expired,
}

#[derive(Debug, Clone, Copy)]
pub enum Report {
    Problem(&'static str),
    LogLine(&'static str),
}

impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Report::Problem(kind) => write!(f, "`{kind}`"),
            Report::LogLine(_) => write!(f, "log"),
        }
    }
}

impl Input {
    pub const ALL: [Input; 8] = [
        Input::Krb5Conf,
        Input::Keytab,
        Input::Jaas,
        Input::KeyStore,
        Input::TrustStore,
        Input::Crl,
        Input::Groups,
        Input::SessionSecret,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Input::Krb5Conf => "krb5.conf",
            Input::Keytab => "keytab",
            Input::Jaas => "jaas",
            Input::KeyStore => "key-store",
            Input::TrustStore => "trust-store",
            Input::Crl => "crl",
            Input::Groups => "groups",
            Input::SessionSecret => "session-secret",
        }
    }

    pub fn damages(self) -> &'static [Damage] {
        match self {
            Input::KeyStore | Input::Crl => {
                &[Damage::Removed, Damage::Corrupted, Damage::Stale, Damage::Expired]
            }
            _ => &[Damage::Removed, Damage::Corrupted, Damage::Stale],
        }
    }

    pub fn is_read_by_java(self) -> bool {
        !matches!(self, Input::Groups | Input::SessionSecret)
    }

    /// Returns for how long Java would not look at a changed file.
    pub fn cached_by_java(self) -> Duration {
        if self == Input::Crl { Duration::from_secs(31) } else { Duration::ZERO }
    }

    pub fn report(self, damage: Damage) -> Report {
        Report::Problem(match (self, damage) {
            (Input::Krb5Conf, Damage::Stale) => "restart_pending",
            (Input::Krb5Conf, _) => "krb5_conf_rejected",
            (Input::Keytab, Damage::Stale) => "keytab_outdated",
            (Input::Keytab, _) => "keytab_rejected",
            (Input::Jaas | Input::SessionSecret, _) => "startup_file_unusable",
            (Input::KeyStore, Damage::Expired) => "certificate_expired",
            (Input::Crl, Damage::Expired) => "crl_expired",
            (Input::KeyStore | Input::TrustStore | Input::Crl, _) => "certificate_rejected",
            (Input::Groups, _) => return Report::LogLine("cannot find the group"),
        })
    }

    pub fn path(self, ensemble: &Ensemble) -> PathBuf {
        match self {
            Input::Keytab => ensemble.site().host_keytab(HOST),
            Input::Jaas => ensemble.site().host_jaas(HOST),
            Input::KeyStore => ensemble.pki().path(&format!("{HOST}.pem")),
            Input::TrustStore => ensemble.pki().path("ca.pem"),
            Input::Krb5Conf | Input::Crl | Input::Groups | Input::SessionSecret => {
                ensemble.pki().path(self.name())
            }
        }
    }

    pub fn damage(self, ensemble: &mut Ensemble, damage: Damage) {
        let path = self.path(ensemble);
        match (self, damage) {
            (Input::Groups, Damage::Removed) => ensemble.set_groups(b""),
            (Input::Groups, Damage::Corrupted) => ensemble.set_groups(&[0xfe; 100]),
            (Input::Groups, _) => ensemble.set_groups(b"root:x:0:\n"),
            (_, Damage::Removed) => fs::remove_file(path).unwrap(),
            (_, Damage::Corrupted) => {
                let good = ensemble.original(self);
                replace(&path, &[&good[..good.len() / 4], b"\n\xfe\x00 }\n"].concat());
            }
            (Input::Keytab, _) => ensemble.change_keys_at_kdc(),
            (_, Damage::Stale) => replace(&path, self.outdated_contents(ensemble, -86_400).as_bytes()),
            (_, Damage::Expired) => {
                replace(&path, self.outdated_contents(ensemble, SHORT_LIFE_S).as_bytes());
                sleep(Duration::from_secs(SHORT_LIFE_S.unsigned_abs() + 1));
            }
        }
    }

    /// Returns an earlier version of the file. One that has an expiry reaches it in `life` seconds.
    fn outdated_contents(self, ensemble: &Ensemble, life: i64) -> String {
        let good = String::from_utf8_lossy(ensemble.original(self));
        match self {
            Input::Krb5Conf => {
                good.replace(&format!(":{}\n", ensemble.realm().kdc_port()), &format!(":{}\n", ports::free()))
            }
            Input::Jaas => good.replace(".keytab", ".former.keytab"),
            Input::KeyStore => ensemble.issue_certificate(now() + life),
            Input::TrustStore => Authority::new("the former authority").pem,
            Input::Crl => ensemble.pki().ca.revoke_until(UNLISTED_SERIAL, now() + life - LIST_GRACE_S),
            Input::SessionSecret => "the secret from before the last rotation\n".to_owned(),
            Input::Keytab | Input::Groups => unreachable!("{self:?} goes stale in another way"),
        }
    }

    pub fn repair(self, ensemble: &mut Ensemble) {
        let good = ensemble.original(self).to_vec();
        match self {
            Input::Keytab => ensemble.export_keytab(),
            Input::Groups => ensemble.set_groups(&good),
            _ => replace(&self.path(ensemble), &good),
        }
    }
}
