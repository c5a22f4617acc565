//! The connection options shared by all commands that connect to a server's client port.
//!
//! Addresses, TLS settings and credentials are each taken from the first source that provides them:
//!
//! 1. the command-line options,
//! 2. the `-D` properties of the Java client,
//! 3. a member's `zoo.cfg`, or else the [profile].
//!
//! # Invariants
//!
//! * If TLS is requested, the result is a TLS connection or an error, never a plaintext connection.
//! * The server's own keytab is used only if its configuration requires SASL and no other credentials are
//!   given.

mod addresses;
mod credentials;
mod full_names;
mod own_name;
pub(crate) mod probe;
mod profile;
pub(crate) mod survey;
#[cfg(test)]
mod tests;
mod tls;

use crate::common::input::read_config_file;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use crate::client::properties;
use crate::client::{
    Blocking, ClientConfig, ClientError, ConnectString, Connector, DEFAULT_PORT, HostPort, LoginOptions,
    SECURE, Tcp, TlsConnector,
};
use crate::config::{Secret, Settings, load};
use crate::host::configuration::{
    ConfigArgs, OnDisk, announce, default_config, installed_config, member_config,
};
use crate::kerberos::configure_library;
use crate::limits::DEFAULT_JUTE_MAX_BUFFER;
use crate::types::text_file::TextFile;
pub(crate) use addresses::{Transport, identify, member_addresses};
pub(crate) use credentials::{is_shared, requires_sasl};
pub(crate) use full_names::is_local;
pub(crate) use own_name::with_own_name;
pub(crate) use profile::has_profile;
pub(crate) use tls::TlsArgs;

/// The heading of these options in `--help`.
pub(crate) const HEADING: &str = "Connection options";

/// How long to wait for a session to be established.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Options that select the servers and how to connect to them.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub(crate) struct ConnectionArgs {
    /// Comma-separated server addresses [default: those in --config or in $OXKEEPER_PROFILE, or localhost:2181]
    #[arg(long, value_name = "HOST:PORT", help_heading = HEADING)]
    pub server: Option<String>,
    #[command(flatten)]
    tls: TlsArgs,
    /// Authenticate with the Kerberos tickets obtained by kinit
    #[arg(long, help_heading = HEADING)]
    kerberos: bool,
    /// Authenticate with this keytab; requires --principal
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    keytab: Option<PathBuf>,
    /// Authenticate with the tickets in this Kerberos credential cache
    #[arg(long, value_name = "CACHE", help_heading = HEADING)]
    ccache: Option<String>,
    /// Authenticate as this Kerberos principal
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    principal: Option<String>,
    /// Kerberos principal of the servers [default: zookeeper/HOST]
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    server_principal: Option<String>,
    /// Authenticate with DIGEST-MD5 as this user; requires --password-file
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    user: Option<String>,
    /// File that contains the password for --user
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    password_file: Option<PathBuf>,
    /// File that contains credentials for addauth, such as digest:user:password
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    auth_file: Option<PathBuf>,
}

impl ConnectionArgs {
    /// Returns the options of a command that has its own way to name servers and to authenticate.
    pub(crate) fn of_tls(servers: &str, tls: &TlsArgs) -> ConnectionArgs {
        ConnectionArgs { server: Some(servers.to_owned()), tls: tls.clone(), ..ConnectionArgs::default() }
    }

    /// Returns whether `--server` ends with a chroot other than `/`.
    pub(crate) fn has_chroot(&self) -> bool {
        self.server.as_ref().is_some_and(|servers| servers.trim_end_matches('/').contains('/'))
    }

    /// Combines these options with `properties` (each `NAME=VALUE`) and the `zoo.cfg` at `config`.
    ///
    /// This must be called before the process starts any thread; see [`ConnectionConfig::load`].
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`ConnectionConfig::load`].
    pub(crate) fn resolve(
        &self,
        config: Option<&Path>,
        properties: &[String],
    ) -> Result<ConnectionConfig, ClientError> {
        let connection = self.with_settings(None, properties);
        let installed =
            (config.is_none() && !self.names_servers()).then(|| connection.needed_config()).flatten();
        connection.load(config.or(installed.as_deref()))
    }

    /// Returns whether `--server` or a profile says where to connect.
    pub(crate) fn names_servers(&self) -> bool {
        self.server.is_some() || has_profile()
    }

    /// Returns the `zoo.cfg` for a command that is about the whole ensemble, and was given none.
    pub(crate) fn default_config(&self) -> Option<PathBuf> {
        (!self.names_servers()).then(default_config)
    }

    /// Returns the installed `zoo.cfg` if a command without `--config` connects to the member that it describes.
    pub(crate) fn config_of_default_server(&self) -> Option<PathBuf> {
        let file = member_config().filter(|_| !self.names_servers())?;
        let port = read_settings(&file).ok()?.client.client_port;
        port.map_or_else(is_default_port_closed, |port| port == DEFAULT_PORT).then_some(file)
    }

    /// Returns the installed `zoo.cfg` if `servers` are TLS ports of its members, and nothing else configures TLS.
    pub(crate) fn config_for_tls(&self, servers: &[HostPort], properties: &[String]) -> Option<PathBuf> {
        if has_profile() || self.with_settings(None, properties).requested_tls().is_some() {
            return None;
        }
        let file = member_config().filter(|_| !servers.is_empty())?;
        let settings = read_settings(&file).ok()?;
        let is_member = |server: &HostPort| {
            Some(server.port) == settings.client.secure_client_port
                && identify(&settings.quorum.ensemble, server).is_some()
        };
        servers.iter().all(is_member).then_some(file).inspect(|file| announce(file))
    }

    /// Returns whether any of the options was given.
    pub(crate) fn is_given(&self) -> bool {
        *self != ConnectionArgs::default()
    }

    /// Returns whether the options explicitly request TLS.
    pub(crate) fn requests_tls(&self) -> bool {
        self.tls.requested() == Some(true)
    }

    /// Returns whether `--no-tls` was given.
    pub(crate) fn disables_tls(&self) -> bool {
        self.tls.requested() == Some(false)
    }

    /// Like [`ConnectionArgs::resolve`], but for a command that has already loaded the configuration and
    /// selected `krb5.conf`.
    pub(crate) fn with_settings(
        &self,
        settings: Option<Settings>,
        properties: &[String],
    ) -> ConnectionConfig {
        let login = LoginOptions {
            kerberos: self.kerberos,
            keytab: self.keytab.clone(),
            ccache: self.ccache.clone(),
            principal: self.principal.clone(),
            server_principal: self.server_principal.clone(),
            user: self.user.clone(),
            password_file: self.password_file.clone(),
            properties: properties
                .iter()
                .filter_map(|property| property.split_once('='))
                .map(|(name, value)| (name.to_owned(), Secret::new(value)))
                .collect(),
        };
        let connection =
            ConnectionConfig::new(self.server.clone(), self.tls.clone(), login, self.auth_file.clone());
        ConnectionConfig { settings: settings.map(with_own_name), ..connection }
    }
}

/// The addresses, TLS settings and credentials needed to connect to the servers.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionConfig {
    server: Option<String>,
    tls: TlsArgs,
    login: LoginOptions,
    auth_file: Option<PathBuf>,
    settings: Option<Settings>,
}

impl ConnectionConfig {
    /// Creates a configuration without a `zoo.cfg`, for a command that parses its own arguments.
    pub(crate) fn new(
        server: Option<String>,
        tls: TlsArgs,
        login: LoginOptions,
        auth_file: Option<PathBuf>,
    ) -> ConnectionConfig {
        ConnectionConfig { server, tls, login, auth_file, settings: None }
    }

    /// Returns the installed `zoo.cfg` if a session with `localhost:2181`, which is the default, may not work without it.
    fn needed_config(&self) -> Option<PathBuf> {
        let file = installed_config()?;
        self.needs(&read_settings(&file).ok()?).then_some(file).inspect(|file| announce(file))
    }

    fn needs(&self, installed: &Settings) -> bool {
        match installed.client.client_port {
            None => is_default_port_closed(),
            // With `--auth-file` alone, the configuration would add the server's own identity to the user's.
            Some(DEFAULT_PORT) if credentials::requires_sasl(installed) => {
                self.auth_file.is_none() || self.has_sasl_credentials()
            }
            // The configuration would add the server's own certificate to the user's identity.
            Some(DEFAULT_PORT) if self.tls.would_borrow_key(installed) => false,
            // Kerberos needs the member's name, because the KDC has no principal for `localhost`.
            Some(DEFAULT_PORT) if self.has_sasl_credentials() && !self.names_server_principal() => true,
            // Whatever answers at `localhost` may be another ensemble, which the same command without credentials uses.
            Some(DEFAULT_PORT) => self.has_credentials() && is_default_port_closed(),
            // A member with another plaintext port may share its host with a second ensemble, which is only down for now.
            Some(_) => false,
        }
    }

    fn names_server_principal(&self) -> bool {
        self.login.server_principal.is_some() || self.login.property(properties::SERVER_PRINCIPAL).is_some()
    }

    /// Loads the `zoo.cfg` at `config` or else the profile, and selects the `krb5.conf` given by the property
    /// `java.security.krb5.conf` or else by that `zoo.cfg`.
    ///
    /// The Kerberos library takes the path of `krb5.conf` from an environment variable. The environment can
    /// be changed safely only while the process has a single thread, so call this before starting any.
    ///
    /// # Errors
    ///
    /// Fails if the configuration is invalid or `krb5.conf` cannot be selected.
    pub(crate) fn load(mut self, config: Option<&Path>) -> Result<ConnectionConfig, ClientError> {
        self.settings = config.map(read_settings).transpose()?.map(with_own_name);
        if let Some(path) = profile::path().filter(|_| config.is_none()) {
            self.complete_with(profile::read(&path)?);
        }
        let mut auth = self.settings.as_ref().map(|settings| settings.auth.clone()).unwrap_or_default();
        auth.krb5_conf = self.login.property(properties::KRB5_CONF).map(Into::into).or(auth.krb5_conf);
        auth.krb5_realm = self.login.property(properties::KRB5_REALM).map(Into::into).or(auth.krb5_realm);
        auth.krb5_kdc = self.login.property(properties::KRB5_KDC).map(Into::into).or(auth.krb5_kdc);
        configure_library(&auth).map_err(|error| ClientError::Config(error.to_string()))?;
        Ok(self)
    }

    /// Returns the settings from the member's `zoo.cfg`, if one was given.
    pub(crate) fn settings(&self) -> Option<&Settings> {
        self.settings.as_ref()
    }

    /// Returns the servers listed in `--server`, or an empty list if the option was not given.
    ///
    /// # Errors
    ///
    /// Fails if the value is not a valid connect string.
    pub(crate) fn named_servers(&self) -> Result<Vec<HostPort>, ClientError> {
        self.server.as_deref().map_or(Ok(Vec::new()), |text| Ok(ConnectString::parse(text)?.servers))
    }

    /// Returns the connect string. This is the value of `--server` if given, otherwise the configured members
    /// with the local one first, otherwise `localhost` on the default port.
    pub(crate) fn connect_string(&self) -> String {
        if let Some(server) = &self.server {
            return server.clone();
        }
        let configured = |transport| {
            let servers = addresses::all_addresses(self.settings.as_ref()?, transport);
            (!servers.is_empty()).then_some(servers)
        };
        // If no port has the requested transport, the connection should fail at the configured servers. The
        // default port may belong to another ensemble.
        match [self.transport(&[]), Transport::Tls, Transport::Plain].into_iter().find_map(configured) {
            Some(servers) => join(&servers),
            None => format!("localhost:{DEFAULT_PORT}"),
        }
    }

    /// Returns the transport to use for `servers`, or for the configured members if `servers` is empty.
    pub(crate) fn transport(&self, servers: &[HostPort]) -> Transport {
        match (self.requested_tls(), &self.settings) {
            (Some(true), _) => Transport::Tls,
            (Some(false), _) | (None, None) => Transport::Plain,
            (None, Some(settings)) => Transport::infer(settings, servers),
        }
    }

    /// Returns the user's choice for or against TLS, if there is one.
    fn requested_tls(&self) -> Option<bool> {
        let property = self.login.property(SECURE).map(|value| value.trim().eq_ignore_ascii_case("true"));
        self.tls.requested().or(property)
    }

    /// Returns a connector that opens connections over `transport`.
    ///
    /// # Errors
    ///
    /// Fails if a key store or trust store cannot be used.
    pub(crate) fn connector(&self, transport: Transport) -> Result<Arc<dyn Connector>, ClientError> {
        match transport {
            Transport::Plain => Ok(Arc::new(Tcp)),
            Transport::Tls => {
                let side =
                    self.tls.client_settings(&self.login, self.settings.as_ref(), &self.named_servers()?)?;
                Ok(Arc::new(TlsConnector::new(&side)?.0))
            }
        }
    }

    /// Returns the client configuration for a session with `servers`, which is a connect string.
    ///
    /// # Errors
    ///
    /// Fails if the connect string, the TLS files or the credentials cannot be used.
    pub(crate) fn client_config(&self, servers: &str) -> Result<ClientConfig, ClientError> {
        let mut config = ClientConfig::new(servers)?.timeout(SESSION_TIMEOUT);
        config.max_buffer = self.max_buffer()?;
        config.connector = self.connector(self.transport(&config.servers.servers))?;
        // Do not shuffle a list that comes from `zoo.cfg`: it starts with the local member, which is the most
        // likely to be reachable.
        config.shuffle = self.server.is_some() || self.settings.is_none();
        let outward = credentials::sasl_credentials(&self.login, self.settings.as_ref())?;
        config.sasl = outward.map(|outward| {
            let own_name = self.settings().and_then(credentials::host_of_principal);
            full_names::authenticator(outward, self.settings(), own_name, &config.servers.servers)
        });
        Ok(config)
    }

    /// Returns the size limit of a request: `jute.maxbuffer` from the properties, or else from `zoo.cfg`.
    ///
    /// # Errors
    ///
    /// Fails if the property is not a valid size.
    pub(crate) fn max_buffer(&self) -> Result<usize, ClientError> {
        let Some(text) = self.login.property(properties::JUTE_MAXBUFFER) else {
            return Ok(self
                .settings()
                .map_or(DEFAULT_JUTE_MAX_BUFFER, |settings| settings.limits.jute_maxbuffer));
        };
        parse_buffer_size(text.trim()).ok_or_else(|| {
            ClientError::Config("jute.maxbuffer must be a number of bytes up to 2147483647".to_owned())
        })
    }

    /// Reads the scheme and the secret from `--auth-file`. Returns `None` if the option was not given.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or is not of the form `scheme:secret`.
    pub(crate) fn identity(&self) -> Result<Option<(String, Secret)>, ClientError> {
        let Some(file) = &self.auth_file else { return Ok(None) };
        let wrong = |what: &dyn std::fmt::Display| ClientError::Config(format!("{}: {what}", file.display()));
        let bytes = zeroize::Zeroizing::new(read_config_file(file).map_err(|error| wrong(&error))?);
        let text =
            TextFile::new(&bytes).utf8().ok_or_else(|| wrong(&"this is not UTF-8 text; save it as UTF-8"))?;
        let (scheme, auth) = text
            .trim()
            .split_once(':')
            .ok_or_else(|| wrong(&"expected the form scheme:credentials, such as digest:user:password"))?;
        Ok(Some((scheme.to_owned(), Secret::new(auth))))
    }

    /// Opens and authenticates a session with `servers`, which is a connect string.
    ///
    /// # Errors
    ///
    /// Fails if no server accepts the session in time, or if authentication fails.
    pub(crate) fn open(&self, servers: &str) -> Result<Blocking, ClientError> {
        self.open_within(servers, CONNECT_TIMEOUT)
    }

    /// Like [`ConnectionConfig::open`], but tries the servers in their order. A survey lists those of `--server` first,
    /// so the user can keep its session away from a member that rejects logins.
    fn open_in_order(&self, servers: &str) -> Result<Blocking, ClientError> {
        let mut config = self.client_config(servers)?;
        config.shuffle = false;
        self.open_with(config, CONNECT_TIMEOUT)
    }

    /// Like [`ConnectionConfig::open`], but waits at most `timeout` for the session.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`ConnectionConfig::open`].
    pub(crate) fn open_within(&self, servers: &str, timeout: Duration) -> Result<Blocking, ClientError> {
        self.open_with(self.client_config(servers)?, timeout)
    }

    /// Like [`ConnectionConfig::open_within`], for an adjusted [`ConnectionConfig::client_config`].
    pub(crate) fn open_with(&self, config: ClientConfig, timeout: Duration) -> Result<Blocking, ClientError> {
        let identity = self.identity()?;
        let (session, _events) = Blocking::start(config)?;
        session.wait_connected(timeout)?;
        if let Some((scheme, auth)) = identity {
            session.wait(session.client().add_auth(&scheme, auth.reveal().as_bytes()))?;
        }
        Ok(session)
    }
}

fn is_default_port_closed() -> bool {
    std::net::TcpStream::connect(("localhost", DEFAULT_PORT)).is_err()
}

/// Parses a positive number that fits into an `i32`, in decimal or, with the prefix `0x`, in hexadecimal.
fn parse_buffer_size(text: &str) -> Option<usize> {
    let value = match text.strip_prefix("0x") {
        Some(hex) => i64::from_str_radix(hex, 16),
        None => text.parse(),
    };
    value.ok().filter(|n| (1..=i64::from(i32::MAX)).contains(n)).and_then(|n| usize::try_from(n).ok())
}

/// Formats `servers` as a connect string.
pub(crate) fn join(servers: &[HostPort]) -> String {
    servers.iter().map(HostPort::to_string).collect::<Vec<_>>().join(",")
}

/// Loads a member's `zoo.cfg` for use by a client command.
///
/// # Errors
///
/// Returns the first error in the configuration.
pub(crate) fn read_settings(path: &Path) -> Result<Settings, ClientError> {
    let mut request = ConfigArgs { config: vec![path.into()], property: Vec::new() }.request();
    // In a client's environment, `JVMFLAGS` points to the client's JAAS file, which would override the
    // server's.
    request.environment.remove("JVMFLAGS");
    let loaded = load(&request, &OnDisk);
    let first_error = loaded.findings.errors().next().map(ToString::to_string).unwrap_or_default();
    loaded.settings.ok_or_else(|| {
        ClientError::Config(format!(
            "{first_error}; run this command as the user that the server runs as, or get details with \
             oxkeeper check {}",
            path.display()
        ))
    })
}
