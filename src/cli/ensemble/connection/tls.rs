//! The TLS options of client commands, and the choice of key store and trust store.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;

use super::addresses::all_addresses;
use super::{HEADING, Transport};
use crate::client::{ClientError, HostPort, LoginOptions};
use crate::config::Settings;
use crate::config::settings::{ClientAuth, TlsSide, TlsStoreSettings};

/// Options that enable TLS and select its files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub(crate) struct TlsArgs {
    /// Use TLS [default: on if --config has no clientPort, or if connecting to its secureClientPort]
    #[arg(long, help_heading = HEADING)]
    tls: bool,
    /// Do not use TLS, regardless of --config
    #[arg(long, conflicts_with_all = ["tls", "tls_ca", "tls_cert"], help_heading = HEADING)]
    no_tls: bool,
    /// Trust the CA certificates in this file (PEM, DER, PKCS7, PKCS12 or JKS); implies --tls
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    tls_ca: Option<PathBuf>,
    /// Present the client certificate and key in this file; implies --tls
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    tls_cert: Option<PathBuf>,
    /// File that contains the password for --tls-ca and --tls-cert
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    tls_password_file: Option<PathBuf>,
}

impl TlsArgs {
    /// The options that take no value, for commands that parse their own arguments.
    pub(crate) const SWITCHES: [&str; 2] = ["--tls", "--no-tls"];
    /// The options that take a file name.
    pub(crate) const FILES: [&str; 3] = ["--tls-ca", "--tls-cert", "--tls-password-file"];

    /// Applies an option from [`TlsArgs::SWITCHES`] or [`TlsArgs::FILES`]. `value` is ignored for a switch.
    pub(crate) fn set(&mut self, option: &str, value: impl Into<PathBuf>) {
        match option {
            "--tls" => self.tls = true,
            "--no-tls" => self.no_tls = true,
            "--tls-ca" => self.tls_ca = Some(value.into()),
            "--tls-cert" => self.tls_cert = Some(value.into()),
            "--tls-password-file" => self.tls_password_file = Some(value.into()),
            _ => unreachable!("{option} is not a TLS option"),
        }
    }

    /// Takes from `defaults` what these options leave open.
    pub(super) fn complete_with(&mut self, defaults: TlsArgs) {
        if self.no_tls {
            return;
        }
        self.no_tls = defaults.no_tls && self.requested().is_none();
        self.tls |= defaults.tls;
        self.tls_ca = self.tls_ca.take().or(defaults.tls_ca);
        self.tls_cert = self.tls_cert.take().or(defaults.tls_cert);
        self.tls_password_file = self.tls_password_file.take().or(defaults.tls_password_file);
    }

    /// Returns `Some(true)` if the options request TLS, `Some(false)` if they disable it, and `None` if they
    /// do neither.
    pub(super) fn requested(&self) -> Option<bool> {
        let is_requested = self.tls || self.tls_ca.is_some() || self.tls_cert.is_some();
        (is_requested || self.no_tls).then_some(is_requested)
    }

    /// Returns whether these options and the `zoo.cfg` of `server` would present that server's certificate.
    pub(super) fn would_borrow_key(&self, server: &Settings) -> bool {
        self.requested() == Some(true)
            && self.tls_cert.is_none()
            && from_server_settings(server).key_store.location.is_some()
    }

    pub(super) fn is_contradictory(&self) -> bool {
        self.no_tls && self.requested() == Some(true)
    }

    /// Returns the client's TLS settings.
    ///
    /// If any `zookeeper.ssl.*` property is set, the TLS settings in `zoo.cfg` are ignored entirely. In
    /// either case, `--tls-ca` and `--tls-cert` override the corresponding store. `servers` are those in
    /// `--server`.
    pub(super) fn client_settings(
        &self,
        login: &LoginOptions,
        settings: Option<&Settings>,
        servers: &[HostPort],
    ) -> Result<TlsSide, ClientError> {
        let has_properties = login.properties.keys().any(|name| name.starts_with("zookeeper.ssl."));
        let mut side = match settings.filter(|_| !has_properties) {
            Some(settings) => {
                let mut side = from_server_settings(settings);
                // A site whose certificates name no hosts must still reach its own members. Its setting says
                // nothing about other servers, or about the certificates of another CA.
                side.hostname_verification |= self.tls_ca.is_some()
                    || !servers.iter().all(|server| is_configured(&server.host, settings));
                side
            }
            None => TlsSide::from_properties(&|name| login.property(name).map(str::to_owned))
                .map_err(ClientError::Config)?,
        };
        for (file, store) in [(&self.tls_ca, &mut side.trust_store), (&self.tls_cert, &mut side.key_store)] {
            if file.is_some() {
                let password_path = self.tls_password_file.clone();
                *store =
                    TlsStoreSettings { location: file.clone(), password_path, ..TlsStoreSettings::default() };
            }
        }
        if side.trust_store.location.is_none() {
            return Err(ClientError::Config(
                "TLS requires the CA certificate that signed the servers' certificates; pass --tls-ca \
                 FILE, a --config that sets a trust store, or -Dzookeeper.ssl.trustStore.location"
                    .to_owned(),
            ));
        }
        Ok(side)
    }
}

/// Returns whether `host` is the loopback interface or a host in `settings`.
fn is_configured(host: &str, settings: &Settings) -> bool {
    let members = settings.quorum.ensemble.members.values().flat_map(|member| &member.addresses);
    let client_addresses = all_addresses(settings, Transport::Tls);
    let known =
        members.map(|address| &address.host).chain(client_addresses.iter().map(|address| &address.host));
    known.map(String::as_str).chain(["localhost"]).any(|known| known.eq_ignore_ascii_case(host))
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Derives a client's TLS settings from those of a server.
fn from_server_settings(settings: &Settings) -> TlsSide {
    let client_key_store = settings.tls.command_key_store.clone();
    let mut side = TlsSide { client_key_store, ..settings.tls.client.clone() }.for_client();
    if side.trust_store.location.is_none() {
        side.trust_store = settings.tls.quorum.trust_store.clone();
    }
    // Use the server's key only if a client certificate is required. The user may not be able to read the
    // key, and its certificate may not be valid for client authentication.
    let enforces_x509 = settings.auth.enforce_auth_enabled
        && settings.auth.enforce_auth_schemes.iter().any(|scheme| scheme == "x509");
    if side.client_auth != ClientAuth::Need && !enforces_x509 {
        side.key_store = TlsStoreSettings::default();
    }
    side
}
