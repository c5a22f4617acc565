//! The TLS options of a client, and the stores that it uses.

use std::path::PathBuf;

use clap::Args;

use super::HEADING;
use crate::client::{ClientError, LoginOptions};
use crate::config::Settings;
use crate::config::settings::{ClientAuth, Store, TlsSide};

/// Whether to use TLS, and with which files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct TlsArgs {
    /// Use TLS [default: if --config has no clientPort, or its secureClientPort is named]
    #[arg(long, help_heading = HEADING)]
    tls: bool,
    /// Do not use TLS, whatever --config says
    #[arg(long, conflicts_with_all = ["tls", "tls_ca", "tls_cert"], help_heading = HEADING)]
    no_tls: bool,
    /// Trust the authorities in this file (PEM, PKCS12 or JKS); implies --tls
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    tls_ca: Option<PathBuf>,
    /// Present the certificate and key in this file; implies --tls
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    tls_cert: Option<PathBuf>,
    /// File with the password of --tls-ca and --tls-cert
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    tls_password_file: Option<PathBuf>,
}

impl TlsArgs {
    /// The options without a value, for a command that parses its own arguments.
    pub const SWITCHES: [&str; 2] = ["--tls", "--no-tls"];
    /// The options that take a file.
    pub const FILES: [&str; 3] = ["--tls-ca", "--tls-cert", "--tls-password-file"];

    /// Applies one of [`TlsArgs::SWITCHES`], or one of [`TlsArgs::FILES`] with its `value`.
    pub fn set(&mut self, option: &str, value: &str) {
        match option {
            "--tls" => self.tls = true,
            "--no-tls" => self.no_tls = true,
            "--tls-ca" => self.tls_ca = Some(value.into()),
            "--tls-cert" => self.tls_cert = Some(value.into()),
            "--tls-password-file" => self.tls_password_file = Some(value.into()),
            _ => unreachable!("{option} is not a TLS option"),
        }
    }

    /// Whether the options ask for TLS or rule it out; `None` if they leave it open.
    pub(super) fn requested(&self) -> Option<bool> {
        let is_requested = self.tls || self.tls_ca.is_some() || self.tls_cert.is_some();
        (is_requested || self.no_tls).then_some(is_requested)
    }

    /// The client's TLS settings. Any `zookeeper.ssl.*` property replaces the settings of `zoo.cfg` as a whole.
    pub(super) fn side(
        &self,
        login: &LoginOptions,
        settings: Option<&Settings>,
    ) -> Result<TlsSide, ClientError> {
        let has_properties = login.properties.keys().any(|name| name.starts_with("zookeeper.ssl."));
        let mut side = match settings.filter(|_| !has_properties) {
            Some(settings) => of_server(settings),
            None => TlsSide::of_properties("ssl.", &|name| login.property(name).map(str::to_owned))
                .map_err(ClientError::Config)?,
        };
        for (file, store) in [(&self.tls_ca, &mut side.trust_store), (&self.tls_cert, &mut side.key_store)] {
            if file.is_some() {
                let password_path = self.tls_password_file.clone();
                *store = Store { location: file.clone(), password_path, ..Store::default() };
            }
        }
        if side.trust_store.location.is_none() {
            return Err(ClientError::Config(
                "TLS needs the authority of the servers' certificates: pass --tls-ca FILE, or a --config or \
                 -Dzookeeper.ssl.trustStore.location that names it"
                    .to_owned(),
            ));
        }
        Ok(side)
    }
}

/// A server's own TLS settings, as a client uses them.
fn of_server(settings: &Settings) -> TlsSide {
    let mut side = settings.tls.client.clone();
    if side.trust_store.location.is_none() {
        side.trust_store = settings.tls.quorum.trust_store.clone();
    }
    // Without need, the server's key is left alone: the user may be unable to read it, and its certificate may not be
    // valid for clients.
    let enforces_x509 = settings.auth.enforce_auth_enabled
        && settings.auth.enforce_auth_schemes.iter().any(|scheme| scheme == "x509");
    if side.client_auth != ClientAuth::Need && !enforces_x509 {
        side.key_store = Store::default();
    }
    side
}
