//! A certificate authority for tests, its certificates, and the key stores and trust stores that keytool and
//! openssl build from them.
//!
//! Every store has the password [`PASSWORD`]. Unless the caller changes them, certificates are issued for
//! `localhost` and 127.0.0.1.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use oxkeeper::client::{Blocking, ClientConfig, ClientError, SECURE, TlsConnector};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, IsCa, Issuer, KeyIdMethod,
    KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber, date_time_ymd,
};

use super::skip::Missing;
use crate::dirs::Dir;
use crate::{Spec, ports, process};

/// The password of every store.
pub const PASSWORD: &str = "changeit";

/// Timeout for running a tool, and for [`eventually`].
const LIMIT: Duration = Duration::from_secs(60);

pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// The authority's certificate in PEM format.
    pub pem: String,
}

impl Authority {
    /// Creates a self-signed authority with the common name `name`.
    pub fn new(name: &str) -> Self {
        Self::with(name, |_| ())
    }

    /// Like [`Self::new`], after `change` has adjusted the parameters.
    pub fn with(name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let mut params = CertificateParams::new(Vec::<String>::new()).expect("no names");
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        change(&mut params);
        let key = KeyPair::generate().expect("a key");
        let pem = params.self_signed(&key).expect("a certificate").pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    /// Issues a certificate with the common name `name`, after `change` has adjusted its parameters. Returns
    /// the certificate followed by its private key, in PEM format.
    pub fn issue(&self, name: &str, serial: u64, change: impl FnOnce(&mut CertificateParams)) -> String {
        let hosts = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
        let mut params = CertificateParams::new(hosts).expect("good names");
        params.distinguished_name.push(DnType::CommonName, name);
        params.serial_number = Some(SerialNumber::from(serial));
        change(&mut params);
        let key = KeyPair::generate().expect("a key");
        params.signed_by(&key, &self.issuer).expect("a certificate").pem() + &key.serialize_pem()
    }

    /// Returns a certificate revocation list, in PEM format, that revokes the certificate with this serial
    /// number.
    pub fn revoke(&self, serial: u64) -> String {
        self.revoke_until(serial, date_time_ymd(2099, 1, 1).unix_timestamp())
    }

    /// Like [`Authority::revoke`], with the list's `nextUpdate` in seconds since the Unix epoch.
    pub fn revoke_until(&self, serial: u64, next_update: i64) -> String {
        let revoked = RevokedCertParams {
            serial_number: SerialNumber::from(serial),
            revocation_time: date_time_ymd(2025, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2025, 1, 1),
            next_update: date_time_ymd(1970, 1, 1) + Duration::from_secs(next_update.unsigned_abs()),
            crl_number: SerialNumber::from(1u64),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).expect("a list").pem().expect("PEM")
    }
}

/// A temporary directory with an authority, a server certificate and a client certificate.
pub struct Pki {
    dir: Dir,
    /// The authority that issued the certificates.
    pub ca: Authority,
}

impl Default for Pki {
    fn default() -> Pki {
        Pki::new()
    }
}

impl Pki {
    /// Creates `ca.pem`, `server.pem` (serial number 1) and `client.pem` (serial number 7).
    pub fn new() -> Self {
        let pki = Self { dir: Dir::new("tls"), ca: Authority::new("the authority") };
        pki.write("ca.pem", &pki.ca.pem);
        pki.write("server.pem", &pki.ca.issue("server", 1, |_| ()));
        pki.write("client.pem", &pki.ca.issue("client", 7, |_| ()));
        pki
    }

    /// Returns the path of a file in the directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Replaces a file atomically, so that a reader sees either the old or the new contents.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        let fresh = self.path("fresh");
        std::fs::write(&fresh, text).expect("written");
        std::fs::rename(fresh, &path).expect("renamed");
        path
    }

    /// Converts `<name>.pem` to the key stores `<name>.p12` and `<name>.jks`, using openssl and keytool.
    ///
    /// # Errors
    /// Returns the output of the tool that failed.
    pub fn key_stores(&self, name: &str) -> Result<(), String> {
        let pem = format!("{name}.pem");
        let p12 = format!("{name}.p12");
        let jks = format!("{name}.jks");
        let first = self.path("first.p12");
        let first = first.display().to_string();
        let export = ["pkcs12", "-export", "-in", &pem, "-inkey", &pem, "-name", name];
        self.tool("openssl", &[&export[..], &["-out", &first, "-passout", "pass:changeit"]].concat())?;
        for (file, kind) in [(&p12, "PKCS12"), (&jks, "JKS")] {
            let import = ["-importkeystore", "-noprompt", "-srckeystore", &first, "-srcstorepass", PASSWORD];
            let into = ["-destkeystore", file, "-deststoretype", kind, "-deststorepass", PASSWORD];
            self.tool("keytool", &[&import[..], &into].concat())?;
        }
        std::fs::remove_file(first).map_err(|e| e.to_string())
    }

    /// Creates the trust stores `ca.p12` and `ca.jks` with keytool.
    ///
    /// # Errors
    /// Returns the output of keytool if it fails.
    pub fn trust_stores(&self) -> Result<(), String> {
        for (file, kind) in [("ca.p12", "PKCS12"), ("ca.jks", "JKS")] {
            let import = ["-importcert", "-noprompt", "-alias", "ca", "-file", "ca.pem", "-keystore", file];
            self.tool("keytool", &[&import[..], &["-storetype", kind, "-storepass", PASSWORD]].concat())?;
        }
        Ok(())
    }

    /// Creates `<name>.jks` for each name, and a trust store `all.jks` that trusts all of them. Uses the
    /// commands from the "Quorum TLS" section of ZooKeeper's guide, so each certificate has the host as its
    /// common name and no subject alternative name.
    ///
    /// # Errors
    /// Returns the output of keytool if it fails.
    pub fn stores_from_zookeeper_guide(&self, names: &[&str], host: &str) -> Result<(), String> {
        for &name in names {
            let jks = format!("{name}.jks");
            let cer = format!("{name}.cer");
            let subject = format!("cn={host}");
            let make = [
                "-genkeypair",
                "-keyalg",
                "RSA",
                "-keysize",
                "2048",
                "-dname",
                &subject,
                "-keypass",
                PASSWORD,
            ];
            let export = ["-exportcert", "-rfc", "-file", &cer];
            let import = ["-importcert", "-noprompt", "-file", &cer];
            for (command, store) in
                [(&make[..], jks.as_str()), (&export[..], jks.as_str()), (&import[..], "all.jks")]
            {
                let of_store = ["-alias", name, "-keystore", store, "-storepass", PASSWORD];
                self.tool("keytool", &[command, &of_store].concat())?;
            }
        }
        Ok(())
    }

    /// Creates `<name>.pem` with a certificate that the authority has signed using SHA-1.
    ///
    /// # Errors
    /// Returns the output of openssl if it fails.
    pub fn signed_with_sha1(&self, name: &str) -> Result<(), String> {
        self.write("ca.key", &self.ca.issuer.key().serialize_pem());
        self.write("san.ext", "subjectAltName=DNS:localhost,IP:127.0.0.1\n");
        let key = format!("{name}.key");
        let csr = format!("{name}.csr");
        let cer = format!("{name}.cer");
        let subject = format!("/CN={name}");
        let ask = ["req", "-newkey", "rsa:2048", "-nodes", "-subj", &subject, "-keyout", &key, "-out", &csr];
        self.tool("openssl", &ask)?;
        let sign = ["x509", "-req", "-sha1", "-in", &csr, "-CA", "ca.pem", "-CAkey", "ca.key", "-out", &cer];
        self.tool("openssl", &[&sign[..], &["-set_serial", "5", "-extfile", "san.ext"]].concat())?;
        let text = |file: &str| std::fs::read_to_string(self.path(file)).map_err(|e| e.to_string());
        self.write(&format!("{name}.pem"), &(text(&cer)? + &text(&key)?));
        Ok(())
    }

    /// Runs a tool in this directory.
    ///
    /// # Errors
    /// Returns the tool's output if it fails.
    pub fn tool(&self, tool: &str, args: &[&str]) -> Result<(), String> {
        let mut command = Command::new(tool);
        command.args(args).current_dir(self.dir.path());
        let (status, output) = process::run(command, None, LIMIT)?;
        if status.success() { Ok(()) } else { Err(format!("{tool} {args:?}: {output}")) }
    }

    /// Returns the `ssl.*` settings for a key store and a trust store.
    fn keys(&self, key: &str, trust: &str) -> Vec<(String, String)> {
        let path = |name: &str| self.path(name).display().to_string();
        let mut keys = vec![
            ("ssl.keyStore.location".to_owned(), path(key)),
            ("ssl.trustStore.location".to_owned(), path(trust)),
        ];
        for (side, file) in [("keyStore", key), ("trustStore", trust)] {
            if !file.ends_with(".pem") {
                keys.push((format!("ssl.{side}.password"), PASSWORD.to_owned()));
            }
        }
        keys
    }

    /// Returns the spec of a server with a TLS port, and that port. The spec selects the Netty connection
    /// factory, which the Java server needs for TLS.
    pub fn spec(&self, key: &str, trust: &str) -> (Spec, u16) {
        let port = ports::free();
        let mut spec = Spec::new()
            .flag("-Dzookeeper.serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory")
            .cfg(&format!("secureClientPort={port}"))
            .cfg("secureClientPortAddress=127.0.0.1");
        for (key, value) in self.keys(key, trust) {
            spec = spec.cfg(&format!("{key}={value}"));
        }
        (spec, port)
    }

    /// Returns the `-D` flags for a TLS client.
    pub fn flags(&self, key: &str, trust: &str) -> Vec<String> {
        let mut flags = vec![
            format!("-D{SECURE}=true"),
            "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty".to_owned(),
        ];
        flags.extend(
            self.keys(key, trust).into_iter().map(|(key, value)| format!("-Dzookeeper.{key}={value}")),
        );
        flags
    }

    /// Returns the configuration for Oxkeeper's client with the PEM key store `key`, trusting `ca.pem`.
    pub fn config(&self, key: &str, port: u16) -> ClientConfig {
        let path = |name: &str| Some(self.path(name).display().to_string());
        let property = |name: &str| match name {
            SECURE => Some("true".to_owned()),
            "zookeeper.ssl.keyStore.location" => path(key),
            "zookeeper.ssl.trustStore.location" => path("ca.pem"),
            _ => None,
        };
        let mut config = ClientConfig::new(&format!("localhost:{port}")).expect("an address");
        config.connector = TlsConnector::from_properties(&property).expect("good stores").expect("TLS");
        config.timeout(Duration::from_secs(10))
    }

    /// Opens a TLS session with Oxkeeper's client.
    ///
    /// # Errors
    /// Fails if no session could be established.
    pub fn connect(&self, key: &str, port: u16) -> Result<Blocking, ClientError> {
        Blocking::connect(self.config(key, port)).map(|(client, _)| client)
    }
}

/// Checks that `tool` is on the `PATH`.
///
/// # Errors
/// Fails if the tool is not installed.
pub fn require_tool(tool: &str) -> Result<(), Missing> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).any(|dir: PathBuf| Path::new(&dir).join(tool).is_file());
    if found { Ok(()) } else { Err(Missing::new(format!("{tool} is not installed"))) }
}
