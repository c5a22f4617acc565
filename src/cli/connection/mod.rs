//! The connection options of every command that talks to a server's client port.
//!
//! Addresses, TLS and credentials each come from the first of these that names them: the options, the `-D` properties
//! of Java's client, and the `zoo.cfg` of a member.
//!
//! # Invariants
//!
//! * A request for TLS yields TLS or an error, never a plain connection.
//! * The server's own keytab is used only if its configuration requires SASL and no other credentials are given.

mod addresses;
mod credentials;
pub mod probe;
#[cfg(test)]
mod tests;
mod tls;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use super::configuration::{ConfigArgs, OnDisk};
use crate::client::{
    Blocking, ClientConfig, ClientError, ConnectString, Connector, DEFAULT_PORT, HostPort, LoginOptions,
    OutwardSasl, SECURE, Tcp, TlsConnector,
};
use crate::config::{Secret, Settings, load};
use crate::kerberos::use_krb5_conf;
pub use addresses::{Transport, identify, member_addresses};
pub use tls::TlsArgs;

/// The heading of these options in `--help`.
pub const HEADING: &str = "Connection options";

/// Longest wait for a session.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Which servers to connect to, and how.
#[derive(Debug, Clone, Default, Args)]
pub struct ConnectionArgs {
    /// Servers, separated by commas [default: those of --config, or localhost:2181]
    #[arg(long, value_name = "HOST:PORT", help_heading = HEADING)]
    pub server: Option<String>,
    #[command(flatten)]
    tls: TlsArgs,
    /// Authenticate with the tickets of kinit
    #[arg(long, help_heading = HEADING)]
    kerberos: bool,
    /// Authenticate with this keytab; needs --principal
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    keytab: Option<PathBuf>,
    /// Authenticate with the tickets of this cache
    #[arg(long, value_name = "CACHE", help_heading = HEADING)]
    ccache: Option<String>,
    /// Authenticate as this principal
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    principal: Option<String>,
    /// The servers' principal [default: zookeeper/<host>]
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    server_principal: Option<String>,
    /// Authenticate with DIGEST-MD5 as this user; needs --password-file
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    user: Option<String>,
    /// File with the password of --user
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    password_file: Option<PathBuf>,
    /// File with an identity for addauth, such as digest:user:password
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    auth_file: Option<PathBuf>,
}

impl ConnectionArgs {
    /// The connection that these options, `properties` (`NAME=VALUE`) and the `zoo.cfg` at `config` describe. Call it
    /// before the first thread is started: see [`Connection::load`].
    ///
    /// # Errors
    ///
    /// Those of [`Connection::load`].
    pub fn resolve(&self, config: Option<&Path>, properties: &[String]) -> Result<Connection, ClientError> {
        self.with_settings(None, properties).load(config)
    }

    /// Whether the options ask for TLS.
    pub fn requests_tls(&self) -> bool {
        self.tls.requested() == Some(true)
    }

    /// Like [`ConnectionArgs::resolve`], for a command that has loaded the configuration and chosen `krb5.conf` itself.
    pub fn with_settings(&self, settings: Option<Settings>, properties: &[String]) -> Connection {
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
            Connection::new(self.server.clone(), self.tls.clone(), login, self.auth_file.clone());
        Connection { settings, ..connection }
    }
}

/// Everything that is needed to reach the servers.
#[derive(Debug, Clone)]
pub struct Connection {
    server: Option<String>,
    tls: TlsArgs,
    login: LoginOptions,
    auth_file: Option<PathBuf>,
    settings: Option<Settings>,
}

impl Connection {
    /// A connection without a `zoo.cfg`, for a command that parses its own arguments.
    pub fn new(
        server: Option<String>,
        tls: TlsArgs,
        login: LoginOptions,
        auth_file: Option<PathBuf>,
    ) -> Connection {
        Connection { server, tls, login, auth_file, settings: None }
    }

    /// Adds the `zoo.cfg` at `config`, and selects the `krb5.conf` that it or a property names. The Kerberos library
    /// takes that file from the environment, which can be changed only while the process has a single thread.
    ///
    /// # Errors
    ///
    /// The configuration has an error, or `krb5.conf` cannot be selected.
    pub fn load(mut self, config: Option<&Path>) -> Result<Connection, ClientError> {
        self.settings = config.map(read_settings).transpose()?;
        let configured = self.settings.as_ref().and_then(|settings| settings.auth.krb5_conf.as_deref());
        if let Some(path) = self.login.property("java.security.krb5.conf").map(Path::new).or(configured) {
            use_krb5_conf(path).map_err(|error| ClientError::Config(error.to_string()))?;
        }
        Ok(self)
    }

    /// The settings of the member whose `zoo.cfg` was given.
    pub fn settings(&self) -> Option<&Settings> {
        self.settings.as_ref()
    }

    /// The servers of `--server`; empty without that option.
    ///
    /// # Errors
    ///
    /// The option is not a connect string.
    pub fn named_servers(&self) -> Result<Vec<HostPort>, ClientError> {
        self.server.as_deref().map_or(Ok(Vec::new()), |text| Ok(ConnectString::parse(text)?.servers))
    }

    /// The connect string: that of `--server`, or the members of the configuration with the local one first.
    pub fn connect_string(&self) -> String {
        if let Some(server) = &self.server {
            return server.clone();
        }
        let transport = self.transport(&[]);
        let configured = self.settings.as_ref().map(|settings| addresses::all(settings, transport));
        match configured.filter(|servers| !servers.is_empty()) {
            Some(servers) => join(&servers),
            None => format!("localhost:{DEFAULT_PORT}"),
        }
    }

    /// How `servers` are reached. With an empty list, how the members of the configuration are reached.
    pub fn transport(&self, servers: &[HostPort]) -> Transport {
        let property = self.login.property(SECURE).map(|value| value.trim().eq_ignore_ascii_case("true"));
        match (self.tls.requested().or(property), &self.settings) {
            (Some(true), _) => Transport::Tls,
            (Some(false), _) | (None, None) => Transport::Plain,
            (None, Some(settings)) => Transport::of(settings, servers),
        }
    }

    /// Opens connections over `transport`.
    ///
    /// # Errors
    ///
    /// A key store or trust store cannot be used.
    pub fn connector(&self, transport: Transport) -> Result<Arc<dyn Connector>, ClientError> {
        match transport {
            Transport::Plain => Ok(Arc::new(Tcp)),
            Transport::Tls => {
                let side = self.tls.side(&self.login, self.settings.as_ref())?;
                Ok(Arc::new(TlsConnector::new(&side)?.0))
            }
        }
    }

    /// The settings of a session with the servers of a connect string.
    ///
    /// # Errors
    ///
    /// The connect string, the TLS files or the credentials cannot be used.
    pub fn client_config(&self, servers: &str) -> Result<ClientConfig, ClientError> {
        let mut config = ClientConfig::new(servers)?.timeout(SESSION_TIMEOUT);
        config.connector = self.connector(self.transport(&config.servers.servers))?;
        // The local member comes first in a list from the configuration, and is the most likely to be reachable.
        config.shuffle = self.server.is_some() || self.settings.is_none();
        let outward = credentials::outward(&self.login, self.settings.as_ref())?;
        config.sasl = outward.map(|outward| Arc::new(OutwardSasl::new(outward)) as Arc<_>);
        Ok(config)
    }

    /// The scheme and the secret of `--auth-file`.
    ///
    /// # Errors
    ///
    /// The file cannot be read, or has another form.
    pub fn identity(&self) -> Result<Option<(String, Secret)>, ClientError> {
        let Some(file) = &self.auth_file else { return Ok(None) };
        let wrong = |what: &dyn std::fmt::Display| ClientError::Config(format!("{}: {what}", file.display()));
        let text = Secret::new(std::fs::read_to_string(file).map_err(|error| wrong(&error))?);
        let (scheme, auth) =
            text.reveal().trim_end().split_once(':').ok_or_else(|| wrong(&"not of the form scheme:text"))?;
        Ok(Some((scheme.to_owned(), Secret::new(auth))))
    }

    /// Opens an authenticated session with the servers of a connect string.
    ///
    /// # Errors
    ///
    /// No server accepts the session in time, or the authentication fails.
    pub fn open(&self, servers: &str) -> Result<Blocking, ClientError> {
        self.open_within(servers, CONNECT_TIMEOUT)
    }

    /// Like [`Connection::open`], with another limit on the wait.
    ///
    /// # Errors
    ///
    /// Those of [`Connection::open`].
    pub fn open_within(&self, servers: &str, timeout: Duration) -> Result<Blocking, ClientError> {
        let identity = self.identity()?;
        let (session, _events) = Blocking::start(self.client_config(servers)?)?;
        session.wait_connected(timeout)?;
        if let Some((scheme, auth)) = identity {
            session.wait(session.client().add_auth(&scheme, auth.reveal().as_bytes()))?;
        }
        Ok(session)
    }
}

/// A connect string.
pub fn join(servers: &[HostPort]) -> String {
    servers.iter().map(HostPort::to_string).collect::<Vec<_>>().join(",")
}

/// Loads a member's `zoo.cfg` on behalf of a client.
///
/// # Errors
///
/// The first error of the configuration.
pub fn read_settings(path: &Path) -> Result<Settings, ClientError> {
    let mut request = ConfigArgs { config: vec![path.into()], property: Vec::new() }.request();
    // In a client's environment this variable holds the client's JAAS file, which would hide that of the server.
    request.environment.remove("JVMFLAGS");
    let loaded = load(&request, &OnDisk);
    let first_error = loaded.findings.errors().next().map(ToString::to_string).unwrap_or_default();
    loaded.settings.ok_or_else(|| {
        ClientError::Config(format!(
            "{first_error}; run this command as the service's user, or see oxkeeper check {}",
            path.display()
        ))
    })
}
