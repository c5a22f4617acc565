//! The server's configuration, if one was given, and the `krb5.conf` in effect.
//!
//! `krb5.conf` is selected by the same rules that libkrb5 and Java use. The reason for the choice is kept so
//! that the report can show it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use crate::common::error::CommandError;
use crate::config::jaas;
use crate::config::{LoadedConfig, Settings, Severity};
use crate::host::configuration::ConfigArgs;
use crate::kerberos::keytab_of;
use crate::kerberos::krb5_conf::{DEFAULT_PATH, Krb5Conf};

/// The system property that selects `krb5.conf` in Java.
const JAVA_KRB5_CONF: &str = "java.security.krb5.conf";

/// The server configuration and the Kerberos configuration that go together.
pub(crate) struct ServerConfig {
    /// The path of `zoo.cfg`, if one was given.
    pub config: Option<PathBuf>,
    /// The settings from `zoo.cfg`. Without that file, the defaults combined with the `-D` properties.
    pub settings: Settings,
    /// The parsed `krb5.conf`.
    pub krb5: Krb5Conf,
    /// The paths that were selected for `krb5.conf`. The files may not exist.
    pub krb5_paths: Vec<PathBuf>,
    /// Why those paths were chosen, for the report.
    pub krb5_source: String,
    /// The first error in the configuration, if it is invalid.
    pub config_error: Option<String>,
}

impl ServerConfig {
    /// Loads the configuration and `krb5.conf`. Errors are kept, to be reported later as findings.
    pub(crate) fn new(
        config: Option<PathBuf>,
        property: &[String],
        krb5_conf: Option<PathBuf>,
    ) -> ServerConfig {
        let loaded = ServerConfig::load(config.as_deref(), property);
        ServerConfig::with_loaded(config, loaded, krb5_conf)
    }

    /// Like [`ServerConfig::new`], for a command that needs only the rules. They are the same for every member, so
    /// this host needs neither a `myid` nor the JAAS file.
    pub(crate) fn for_rules(config: Option<PathBuf>, property: &[String]) -> ServerConfig {
        let mut loaded = ServerConfig::load(config.as_deref(), property);
        let lacks_id = |settings: &mut Box<Settings>| {
            settings.quorum.is_distributed() && settings.quorum.my_id.is_none()
        };
        let is_about_host =
            |key: Option<&str>| matches!(key, Some("server" | "java.security.auth.login.config"));
        if loaded.settings.is_none()
            && loaded.findings.errors().all(|error| is_about_host(error.key.as_deref()))
        {
            loaded.settings = loaded.rejected_settings.take_if(lacks_id).map(|settings| *settings);
        }
        ServerConfig::with_loaded(config, loaded, None)
    }

    fn load(config: Option<&Path>, property: &[String]) -> LoadedConfig {
        // Without a `zoo.cfg`, only the properties matter. A dummy port and data directory are enough to form
        // a valid configuration.
        let words = match config {
            Some(path) => vec![path.into()],
            None => ["1", "/nonexistent"].map(OsString::from).to_vec(),
        };
        ConfigArgs { config: words, property: property.to_vec() }.load()
    }

    pub(crate) fn with_loaded(
        config: Option<PathBuf>,
        mut loaded: LoadedConfig,
        krb5_conf: Option<PathBuf>,
    ) -> ServerConfig {
        let refused = loaded.settings.is_none().then(|| first_error(&loaded));
        let jaas = loaded.jaas.take();
        let settings = loaded.settings.unwrap_or_else(|| Settings { jaas, ..Settings::default() });
        let (krb5_paths, krb5_why) =
            choose_krb5_conf(krb5_conf, settings.auth.krb5_conf.as_deref().map(PathBuf::from));
        let krb5 = Krb5Conf::read(&krb5_paths).with_properties(&settings.auth);
        ServerConfig { config, settings, krb5, krb5_paths, krb5_source: krb5_why, config_error: refused }
    }

    /// Makes libkrb5 read the same `krb5.conf`. This must be called before the process starts any thread.
    pub(crate) fn adopt_krb5_conf(&self) {
        let mut auth = self.settings.auth.clone();
        if let [path] = self.krb5_paths.as_slice() {
            auth.krb5_conf = Some(path.clone());
        }
        // This fails if other threads already exist. libkrb5 then keeps using the file that it would choose
        // by itself.
        let _ = crate::kerberos::configure_library(&auth);
    }

    /// Fails if a `zoo.cfg` was given but is invalid, so that `settings` holds only the defaults.
    pub(crate) fn require_rules(&self) -> Result<(), CommandError> {
        let (Some(file), Some(why)) = (&self.config, &self.config_error) else { return Ok(()) };
        Err(CommandError::Usage(format!("cannot use the rules of {}: {why}", file.display())))
    }

    /// Returns the server's keytab, from its JAAS section or else from `kerberos.keytab`.
    pub(crate) fn keytab(&self) -> Option<PathBuf> {
        let auth = &self.settings.auth;
        let section = self.settings.jaas.as_ref().and_then(|j| j.section(&auth.sasl_serverconfig));
        let of_jaas = section.and_then(jaas::JaasSection::kerberos);
        of_jaas.and_then(|k| keytab_of(&k)).or_else(|| auth.kerberos_keytab.clone())
    }
}

fn first_error(loaded: &LoadedConfig) -> String {
    let mut errors = loaded.findings.iter().filter(|f| f.severity == Severity::Error);
    errors.next().map(ToString::to_string).unwrap_or_default()
}

/// Returns the `krb5.conf` paths to read and the reason for the choice. `flag` is the value of `--krb5-conf`,
/// and `java` is the value of the Java property.
fn choose_krb5_conf(flag: Option<PathBuf>, java: Option<PathBuf>) -> (Vec<PathBuf>, String) {
    if let Some(path) = flag {
        return (vec![path], "--krb5-conf".to_owned());
    }
    if let Some(path) = java {
        return (vec![path], format!("set by {JAVA_KRB5_CONF} in the configuration"));
    }
    match std::env::var_os("KRB5_CONFIG").filter(|v| !v.is_empty()) {
        Some(value) => (
            std::env::split_paths(&value).collect(),
            "set by the environment variable KRB5_CONFIG".to_owned(),
        ),
        None => (vec![PathBuf::from(DEFAULT_PATH)], "the default location".to_owned()),
    }
}

/// Appends the default realm to `name` if it has no realm.
pub(crate) fn qualified(name: &str, server: &ServerConfig) -> String {
    match (name.contains('@'), server.krb5.default_realm()) {
        (false, Some(realm)) => format!("{name}@{realm}"),
        _ => name.to_owned(),
    }
}
