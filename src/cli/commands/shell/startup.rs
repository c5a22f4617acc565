//! The command line of `oxkeeper shell`, and the client settings derived from it.
//!
//! The shell accepts the options of `ZooKeeperMain` in addition to Oxkeeper's connection options. Unlike
//! `ZooKeeperMain`, it rejects unknown options: a misspelled `-server` would send a command to another server.

use crate::client::properties::SASL_ENABLED;
use crate::client::{ClientConfig, ClientError, LoginOptions, Queueing};
use crate::common::error::sanitize;
use crate::common::input::read_config_file;
use crate::config::Secret;
use crate::config::flags::{JvmFlag, parse_flags, parse_property};
use crate::config::properties::parse_properties;
use crate::ensemble::connection::{ConnectionConfig, TlsArgs, has_profile};
use crate::kerberos::initiator::Initiator;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The part of `--help` that precedes the list of commands.
pub(crate) const USAGE: &str = "\
Read and change znodes with the commands of zkCli.sh

Usage: oxkeeper shell [OPTIONS] [COMMAND [ARGUMENTS]]

Without a command, the shell is interactive. Tab completes commands and paths, and `help COMMAND` shows
the usage of a command.

Options:
  -timeout MS                     Session timeout [default: 30000]
  -waitforconnection              Wait for the session to be established, and exit if that fails
  -r                              Allow connecting to a read-only server
  --json                          Print one JSON object per line

Connection options:
  --config ZOO_CFG                Take addresses, TLS and Kerberos settings from this zoo.cfg
  --server, -server HOST:PORT     Servers, separated by commas, with an optional /CHROOT
                                  [default: those in --config or in $OXKEEPER_PROFILE,
                                  or localhost:2181]
  --tls, --no-tls                 Enable or disable TLS, overriding --config
  --tls-ca FILE                   Trust the certificate authorities in this file; implies --tls
  --tls-cert FILE                 Use the client certificate and key in this file; implies --tls
  --tls-password-file FILE        Read the password for --tls-ca and --tls-cert from this file
  --kerberos, --ccache CACHE      Authenticate with the tickets from kinit, or from this cache
  --keytab FILE --principal NAME  Authenticate with this keytab
  --server-principal NAME         The servers' principal [default: zookeeper/<host>]
  --user NAME --password-file FILE
                                  Authenticate with DIGEST-MD5
  --auth-file FILE                Read an identity for addauth (digest:user:password) from this file
  -client-configuration FILE      Read ZooKeeper Java client properties from this file
  -DNAME=VALUE                    Set a system property of the ZooKeeper Java client

Commands:
";

/// The part of `--help` that follows the list of commands.
pub(crate) const EXAMPLES: &str = "\
Examples:
  oxkeeper shell --config /etc/oxkeeper/zoo.cfg ls /
  oxkeeper shell --server zk1:2281 --tls-ca ca.pem --kerberos";

/// The parsed command line of `oxkeeper shell`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ShellOptions {
    /// `-server`: the connect string.
    pub server: Option<String>,
    /// `--config`: the path of a member's `zoo.cfg`.
    pub config: Option<String>,
    /// `--tls` and the options that name TLS files.
    pub tls: TlsArgs,
    /// `--auth-file`: a file with an identity for `addauth`.
    pub auth_file: Option<String>,
    /// `-timeout`: the session timeout in milliseconds, not yet validated.
    pub timeout: String,
    /// `-r`: whether a read-only server is acceptable.
    pub read_only: bool,
    /// `-waitforconnection`: whether to wait until the session is established before running any command.
    pub wait: bool,
    /// `-client-configuration`: a file with Java client properties.
    pub client_configuration: Option<String>,
    /// `--keytab`, `--ccache`, `-D...` and the other authentication options.
    pub login: LoginOptions,
    /// Whether the shell continues without the credentials of its JAAS file.
    is_sasl_dropped: bool,
    /// `--json`: whether to print results as JSON.
    pub json: bool,
    /// `-h`, `-help`, `--help`.
    pub help: bool,
    /// The command to run, or `None` for an interactive shell.
    pub command: Option<Vec<String>>,
}

impl ShellOptions {
    /// Parses the arguments that follow `shell`.
    ///
    /// If an option is unknown or lacks its value, an error message is returned along with the options parsed
    /// so far.
    pub(crate) fn parse(args: &[String]) -> (ShellOptions, Option<String>) {
        let mut s = ShellOptions {
            server: None,
            config: None,
            tls: TlsArgs::default(),
            auth_file: None,
            timeout: "30000".to_owned(),
            read_only: false,
            wait: false,
            client_configuration: None,
            login: LoginOptions::default(),
            is_sasl_dropped: false,
            json: false,
            help: false,
            command: None,
        };
        let mut rest = args.iter();
        while let Some(arg) = rest.next() {
            let mut missing = false;
            let mut value = || {
                let value = rest.next().cloned();
                missing = value.is_none();
                value
            };
            match arg.as_str() {
                "-server" | "--server" => s.server = value().or(s.server),
                "--config" => s.config = value(),
                "--auth-file" => s.auth_file = value(),
                "-timeout" => s.timeout = value().unwrap_or(s.timeout),
                "-client-configuration" => s.client_configuration = Some(value().unwrap_or_default()),
                flag if TlsArgs::SWITCHES.contains(&flag) => s.tls.set(flag, ""),
                flag if TlsArgs::FILES.contains(&flag) => s.tls.set(flag, value().unwrap_or_default()),
                "-r" => s.read_only = true,
                "-waitforconnection" => s.wait = true,
                "--json" => s.json = true,
                "--kerberos" => s.login.kerberos = true,
                flag if LoginOptions::FLAGS.contains(&flag) => {
                    s.login.set_flag(flag, &value().unwrap_or_default());
                }
                flag if flag.starts_with("-D") => {
                    let (name, value) = parse_property(flag);
                    s.login.properties.insert(name, Secret::new(value));
                }
                "-h" | "-help" | "--help" => s.help = true,
                "--" => {}
                flag if flag.starts_with('-') => {
                    // The value may be a secret.
                    let name = sanitize(flag.split_once('=').map_or(flag, |(name, _)| name));
                    return (s, Some(format!("Error: unknown option {name}; see oxkeeper shell --help")));
                }
                // The first word that is not an option starts the command, which takes all remaining words.
                _ => {
                    s.command = Some(std::iter::once(arg).chain(rest.by_ref()).cloned().collect());
                }
            }
            if missing {
                return (s, Some(format!("Error: no argument found for option {arg}")));
            }
        }
        (s, None)
    }

    /// Adds the `-D` properties from the environment variables through which users pass properties to `zkCli.sh`
    /// and its JVM.
    ///
    /// The command line takes precedence, and then the variables do so in the order of the list.
    pub(crate) fn apply_environment(&mut self, variable: impl Fn(&str) -> Option<String>) {
        for name in ["_JAVA_OPTIONS", "JVMFLAGS", "CLIENT_JVMFLAGS", "JDK_JAVA_OPTIONS", "JAVA_TOOL_OPTIONS"]
        {
            // The first value inserted is kept, so iterate in reverse to let the last flag in a variable win.
            for flag in parse_flags(&variable(name).unwrap_or_default()).into_iter().rev() {
                if let JvmFlag::Property { name, value } = flag {
                    self.login.properties.entry(name).or_insert_with(|| Secret::new(value));
                }
            }
        }
    }

    /// Turns SASL off if it rests only on a JAAS file that yields no credentials, and returns the reason.
    ///
    /// Cluster managers give every `zkCli.sh` a JAAS file, also for users without a ticket, and rely on it to
    /// continue unauthenticated. A server that rejects valid credentials still ends the session.
    pub(crate) fn drop_unusable_jaas_login(&mut self) -> Option<String> {
        let login = self.login_options().ok().filter(|login| !login.has_credential_flags())?;
        let why = match login.sasl_settings(&|path| read_config_file(path)) {
            Ok(config) => Initiator::new(config?).tickets()?.ready().err()?.detail,
            Err(error) => error.to_string(),
        };
        self.is_sasl_dropped = true;
        Some(why)
    }

    fn login_options(&self) -> Result<LoginOptions, ClientError> {
        let mut login = self.login.clone();
        if let Some(file) = &self.client_configuration {
            login.properties.extend(read_client_file(file)?);
        }
        if self.is_sasl_dropped {
            login.properties.insert(SASL_ENABLED.to_owned(), Secret::new("false"));
        }
        Ok(login)
    }

    /// Returns the connection settings that the options describe. The first call must happen before any
    /// thread is started, because it may set an environment variable for the Kerberos library.
    pub(crate) fn connection(&self) -> Result<ConnectionConfig, ClientError> {
        let login = self.login_options()?;
        let auth_file = self.auth_file.as_ref().map(PathBuf::from);
        ConnectionConfig::new(self.server.clone(), self.tls.clone(), login, auth_file)
            .load(self.config.as_ref().map(Path::new))
    }

    /// Returns how long a command waits for a connection. With only the options of `zkCli.sh`, it fails as early as there.
    pub(crate) fn queueing(&self) -> Queueing {
        if self.config.is_some() || has_profile() { Queueing::AllServers } else { Queueing::OneServer }
    }

    /// Builds the client configuration for the connect string `server`.
    pub(crate) fn client(&self, server: &str) -> Result<ClientConfig, ClientError> {
        let ms = self.timeout.parse::<u64>().ok().filter(|ms| *ms > 0 && *ms <= i32::MAX as u64).ok_or_else(
            || {
                ClientError::Config(format!(
                    "-timeout must be a number of milliseconds from 1 to 2147483647, but is {:?}",
                    self.timeout
                ))
            },
        )?;
        let mut config = self.connection()?.client_config(server)?.timeout(Duration::from_millis(ms));
        config.read_only = self.read_only;
        Ok(config)
    }
}

/// Reads the properties in the `-client-configuration` file.
fn read_client_file(file: &str) -> Result<Vec<(String, Secret)>, ClientError> {
    let refuse = |why: String| ClientError::Config(format!("client configuration {file}: {why}"));
    let bytes = read_config_file(file).map_err(|e| refuse(format!("cannot read the file: {e}")))?;
    let entries =
        parse_properties(&bytes).map_err(|e| refuse(format!("not a valid properties file: {e}")))?;
    Ok(entries.into_iter().map(|entry| (entry.key, Secret::new(entry.value))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> (ShellOptions, Option<String>) {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        ShellOptions::parse(&args)
    }

    #[test]
    fn flags_end_where_the_command_begins() {
        let (s, complaint) = parse("-server a:1/x -timeout 5000 -r -waitforconnection --json ls -s /");
        assert_eq!(complaint, None);
        assert_eq!((s.server.as_deref(), s.timeout.as_str()), (Some("a:1/x"), "5000"));
        assert!(s.read_only && s.wait && s.json);
        assert_eq!(s.command, Some(vec!["ls".into(), "-s".into(), "/".into()]));
        let config = s.client("a:1/x").unwrap();
        assert_eq!(config.timeout, Duration::from_secs(5));
        assert!(parse("").0.command.is_none());
    }

    #[test]
    fn invalid_options_are_reported() {
        let (s, complaint) = parse("-server");
        assert_eq!(complaint.as_deref(), Some("Error: no argument found for option -server"));
        assert_eq!(s.connection().unwrap().connect_string(), "localhost:2181");
        assert!(parse("-sever a ls /").1.is_some_and(|error| error.contains("unknown option -sever")));
        assert!(parse("-timeout x ls /").0.client("a").is_err());
        assert!(parse("-client-configuration /does/not/exist ls /").0.client("a").is_err());
    }

    #[test]
    fn logins_come_from_flags_variables_and_files() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("client.cfg");
        std::fs::write(&file, "zookeeper.server.principal=from/file\n").unwrap();
        let (mut s, complaint) =
            parse("--keytab /k --principal a@R -Dx=1 -Dy=line --kerberos --server-principal z/h ls /");
        assert_eq!(complaint, None);
        s.apply_environment(|name| match name {
            "JVMFLAGS" => Some("-Xmx1g -Dy=jvm -Dz=first -Dz=jvm".into()),
            "CLIENT_JVMFLAGS" => Some("-Dz=client -Dw=client".into()),
            "JAVA_TOOL_OPTIONS" => Some("-Dw=tool -Dv=tool".into()),
            _ => None,
        });
        let values = ["x", "y", "z", "w", "v"].map(|name| s.login.property(name));
        assert_eq!(values, [Some("1"), Some("line"), Some("jvm"), Some("client"), Some("tool")]);
        assert!(s.login.kerberos && s.login.keytab.is_some() && s.login.server_principal.is_some());
        assert!(s.client("a").is_err(), "two authentication methods must be rejected");
        assert!(parse("ls /").0.client("a").unwrap().sasl.is_none());
        assert!(parse("--ccache FILE:/cc ls /").0.client("a").unwrap().sasl.is_some());
        let line = format!("-Dzookeeper.sasl.clientconfig=X -client-configuration {} ls /", file.display());
        assert!(parse(&line).0.client("a").is_err(), "a JAAS section without a JAAS file must be rejected");
        assert_eq!(parse("--keytab").1.as_deref(), Some("Error: no argument found for option --keytab"));
    }

    #[test]
    fn a_client_configuration_sets_the_buffer_and_never_drops_tls_silently() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("client.cfg");
        let config = |text: &str| {
            std::fs::write(&file, text).unwrap();
            parse(&format!("-client-configuration {} ls /", file.display())).0.client("a")
        };
        assert_eq!(config("jute.maxbuffer=0x2000\nother=1\n").unwrap().max_buffer, 0x2000);
        assert_eq!(parse("-Djute.maxbuffer=9000 ls /").0.client("a").unwrap().max_buffer, 9000);
        assert!(config("jute.maxbuffer=-1").is_err());
        assert!(config("zookeeper.client.secure=true").is_err());
        assert!(config("zookeeper.client.secure=false").is_ok());
    }
}
