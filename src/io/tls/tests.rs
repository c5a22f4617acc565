//! Tests that connect the TLS client to the TLS server through an in-memory pipe.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use openssl::asn1::Asn1Time;
use openssl::bn::BigNum;
use openssl::hash::MessageDigest;
use openssl::pkey::{PKey, Private};
use openssl::rsa::Rsa;
use openssl::x509::{X509, X509Builder, X509NameBuilder};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CustomExtension, DnType, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber, date_time_ymd,
};
use rustls::HandshakeKind;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::Settings;
use crate::config::settings::{ClientAuth, TlsSide};

const LOOPBACK: &str = "127.0.0.1";

struct TestCa {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

fn authority(name: &str) -> TestCa {
    let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate().unwrap();
    let pem = params.self_signed(&key).unwrap().pem();
    TestCa { issuer: Issuer::new(params, key), pem }
}

impl TestCa {
    /// Issues a certificate, and returns it together with its private key as PEM.
    fn issue(&self, name: &str, hosts: &[&str], change: impl FnOnce(&mut CertificateParams)) -> String {
        let hosts: Vec<String> = hosts.iter().map(|h| (*h).to_owned()).collect();
        let mut params = CertificateParams::new(hosts).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        params.signed_by(&key, &self.issuer).unwrap().pem() + &key.serialize_pem()
    }

    /// Returns a PEM revocation list that revokes `serial` and expires at the start of the year `until`.
    fn revoke(&self, serial: u64, until: i32) -> String {
        self.revoke_until(serial, date_time_ymd(until, 1, 1).unix_timestamp())
    }

    /// Like [`TestCa::revoke`], with the list's `nextUpdate` in seconds since the Unix epoch.
    fn revoke_until(&self, serial: u64, until: i64) -> String {
        let revoked = RevokedCertParams {
            serial_number: SerialNumber::from(serial),
            revocation_time: date_time_ymd(2025, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2025, 1, 1),
            next_update: date_time_ymd(1970, 1, 1) + Duration::from_secs(until.unsigned_abs()),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).unwrap().pem().unwrap()
    }
}

/// A temporary directory with a CA. Key and certificate files are created in it on demand.
struct TlsFixture {
    dir: tempfile::TempDir,
    ca: TestCa,
}

impl TlsFixture {
    fn new() -> TlsFixture {
        let bench = TlsFixture { dir: tempfile::tempdir().unwrap(), ca: authority("the authority") };
        bench.write("ca.pem", &bench.ca.pem);
        bench
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns settings that use the file `key` as the key store and trust the fixture's CA.
    fn side(&self, key: &str) -> TlsSide {
        let mut side = Settings::default().tls.client;
        side.key_store.location = Some(self.path(key));
        side.trust_store.location = Some(self.path("ca.pem"));
        side
    }

    fn server(&self) -> TlsSide {
        if !self.path("server.pem").exists() {
            self.write("server.pem", &self.ca.issue("server", &["localhost", LOOPBACK], |_| ()));
        }
        self.side("server.pem")
    }

    fn client(&self) -> TlsSide {
        if !self.path("client.pem").exists() {
            let with_serial = |p: &mut CertificateParams| p.serial_number = Some(SerialNumber::from(7u64));
            self.write("client.pem", &self.ca.issue("client", &[LOOPBACK], with_serial));
        }
        self.side("client.pem")
    }
}

fn peer_address() -> IpAddr {
    LOOPBACK.parse().unwrap()
}

/// The results of a connection attempt on the server and on the client, in that order.
type HandshakeResults = (Result<Option<X509Identity>, AuthRefusal>, Result<(), AuthRefusal>);

/// Performs a handshake in which the client expects `host`, then exchanges four bytes in each direction.
async fn handshake_with_host(server: &ServerTls, client: &ClientTls, host: &str) -> HandshakeResults {
    let (ours, theirs) = tokio::io::duplex(64 << 10);
    let accept = async {
        let (mut stream, identity) = server.accept(ours, peer_address()).await?;
        let mut four = [0; 4];
        stream.read_exact(&mut four).await.map_err(|e| refusal::from_io_error(&e))?;
        stream.write_all(&four).await.unwrap();
        stream.flush().await.unwrap();
        Ok(identity)
    };
    let connect = async {
        let mut stream = client.connect(theirs, host).await?;
        let talk = async {
            stream.write_all(b"ruok").await?;
            stream.flush().await?;
            stream.read_exact(&mut [0; 4]).await.map(|_| ())
        };
        talk.await.map_err(|e| refusal::from_io_error(&e))
    };
    tokio::join!(accept, connect)
}

async fn handshake(server: &TlsSide, client: &TlsSide) -> HandshakeResults {
    let server = ServerTls::new(server, TlsRole::Client).unwrap().0;
    let client = ClientTls::new(client, &TlsRole::Client).unwrap().0;
    handshake_with_host(&server, &client, "localhost").await
}

fn reason<T: std::fmt::Debug>(result: Result<T, AuthRefusal>) -> Reason {
    result.unwrap_err().reason
}

#[tokio::test]
async fn mutual_authentication_yields_the_client_identity() {
    let bench = TlsFixture::new();
    let (identity, talk) = handshake(&bench.server(), &bench.client()).await;
    let identity = identity.unwrap().unwrap();
    assert_eq!((identity.name.as_str(), identity.serial.as_str()), ("CN=client", "07"));
    talk.unwrap();
}

#[tokio::test]
async fn the_separate_stores_replace_the_common_ones_in_their_direction_only() {
    let bench = TlsFixture::new();
    let clients = authority("the clients' authority");
    let mut server = bench.server();
    server.server_trust_store.location = Some(bench.write("clients.pem", &clients.pem));
    let mut client = bench.client();
    assert!(handshake(&server, &client).await.0.is_err(), "the common store is not used as well");

    let key = bench.write("outgoing.pem", &clients.issue("outgoing", &[LOOPBACK], |_| ()));
    client.client_key_store.location = Some(key.clone());
    server.client_key_store.location = Some(key);
    client.server_trust_store = server.server_trust_store.clone();
    let (identity, talk) = handshake(&server, &client).await;
    assert_eq!(identity.unwrap().unwrap().name, "CN=outgoing");
    talk.unwrap();

    let purposes = [purpose::Purpose::SERVER, purpose::Purpose::CLIENT];
    let defect = |side: &TlsSide| {
        let material = material::Material::load(side, "ssl.quorum.").unwrap();
        members::chain_defect(&material, &purposes, crate::os::clock::wall_ms() / 1000)
    };
    assert_eq!(defect(&server), None);
    assert!(defect(&TlsSide { client_key_store: Default::default(), ..server.clone() }).is_some());

    server.trust_store = Default::default();
    assert!(handshake(&server, &client).await.0.is_ok(), "a client port needs no common trust store");
}

#[tokio::test]
async fn the_error_at_the_limit_of_records_is_recognized() {
    let bench = TlsFixture::new();
    let side = TlsSide { enabled_protocols: vec!["TLSv1.2".to_owned()], ..bench.client() };
    let mut material = material::Material::load(&side, "ssl.").unwrap();
    for suite in &mut std::sync::Arc::make_mut(&mut material.engine.provider).cipher_suites {
        if let rustls::SupportedCipherSuite::Tls12(own) = suite {
            *own = Box::leak(Box::new(engine::with_record_limit(own, 8)));
        }
    }
    let client = ClientTls::new(&side, &TlsRole::Client).unwrap().0;
    client.install(&material).unwrap();
    let server = ServerTls::new(&bench.server(), TlsRole::Client).unwrap().0;
    let (ours, theirs) = tokio::io::duplex(64 << 10);
    let (_accepted, stream) =
        tokio::join!(server.accept(ours, peer_address()), client.connect(theirs, "localhost"));
    let mut stream = stream.unwrap();
    // The handshake has used one record.
    for _ in 0..7 {
        stream.write_all(b"x").await.unwrap();
    }
    assert!(engine::is_record_limit(&stream.write_all(b"x").await.unwrap_err()));
    assert!(!engine::is_record_limit(&std::io::ErrorKind::BrokenPipe.into()));
}

#[tokio::test]
async fn only_the_listed_versions_are_negotiated() {
    let bench = TlsFixture::new();
    let server = bench.server();
    let client = bench.client();
    let with = |side: &TlsSide, versions: &[&str]| {
        let enabled_protocols = versions.iter().map(|v| (*v).to_owned()).collect();
        TlsSide { enabled_protocols, ..side.clone() }
    };
    for version in ["TLSv1.2", "TLSv1.3"] {
        assert!(handshake(&server, &with(&client, &[version])).await.1.is_ok(), "{version}");
        assert!(handshake(&with(&server, &[version]), &client).await.1.is_ok(), "{version}");
    }
    let (there, here) = handshake(&with(&server, &["TLSv1.2"]), &with(&client, &["TLSv1.3"])).await;
    assert_eq!((reason(there), reason(here)), (Reason::TlsProtocol, Reason::TlsProtocol));
}

#[tokio::test]
async fn the_order_of_the_servers_list_chooses_the_suite() {
    let bench = TlsFixture::new();
    let suites = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384"].map(str::to_owned);
    let server = TlsSide { ciphersuites: suites.to_vec(), ..bench.server() };
    let client = TlsSide { ciphersuites: suites.into_iter().rev().collect(), ..bench.client() };
    let server = ServerTls::new(&server, TlsRole::Client).unwrap().0;
    let client = ClientTls::new(&client, &TlsRole::Client).unwrap().0;
    let (ours, theirs) = tokio::io::duplex(64 << 10);
    let (accepted, _client) =
        tokio::join!(server.accept(ours, peer_address()), client.connect(theirs, "localhost"));
    let suite = accepted.unwrap().0.get_ref().1.negotiated_cipher_suite().unwrap();
    assert_eq!(suite.suite(), rustls::CipherSuite::TLS13_AES_128_GCM_SHA256);
}

#[tokio::test]
async fn client_auth_can_be_need_want_or_none() {
    let bench = TlsFixture::new();
    let nobody = TlsSide { key_store: Default::default(), ..bench.client() };
    let auth = |client_auth| TlsSide { client_auth, ..bench.server() };
    let (there, here) = handshake(&auth(ClientAuth::Need), &nobody).await;
    assert_eq!((reason(there), reason(here)), (Reason::TlsNoCertificate, Reason::TlsNoCertificate));
    assert_eq!(handshake(&auth(ClientAuth::Want), &nobody).await.0.unwrap(), None);
    assert!(handshake(&auth(ClientAuth::Want), &bench.client()).await.0.unwrap().is_some());
    assert_eq!(handshake(&auth(ClientAuth::None), &bench.client()).await.0.unwrap(), None);
}

#[tokio::test]
async fn refusals_have_their_reasons() {
    let bench = TlsFixture::new();
    let server = bench.server();
    let issue = |file: &str, ca: &TestCa, change: &dyn Fn(&mut CertificateParams)| {
        bench.write(file, &ca.issue("client", &[LOOPBACK], |p| change(p)));
        bench.side(file)
    };
    let untrusted = issue("untrusted.pem", &authority("another authority"), &|_| ());
    assert_eq!(reason(handshake(&server, &untrusted).await.0), Reason::TlsUnknownCa);
    let past = issue("past.pem", &bench.ca, &|p| p.not_after = date_time_ymd(2024, 1, 1));
    assert_eq!(reason(handshake(&server, &past).await.0), Reason::TlsExpired);
    let nameless = issue("nameless.pem", &bench.ca, &|p| p.distinguished_name = Default::default());
    assert_eq!(handshake(&server, &nameless).await.0.unwrap(), None);
    let acceptor = ServerTls::new(&server, TlsRole::Client).unwrap().0;
    let (ours, mut theirs) = tokio::io::duplex(1024);
    theirs.write_all(&[0, 0, 0, 45, 0, 0, 0, 0]).await.unwrap();
    assert_eq!(reason(acceptor.accept(ours, peer_address()).await.map(|_| ())), Reason::TlsPlaintext);
    let elsewhere = ClientTls::new(&bench.client(), &TlsRole::Client).unwrap().0;
    let (_, here) = handshake_with_host(&acceptor, &elsewhere, "zk9.example").await;
    assert_eq!(reason(here), Reason::TlsHost);
    let any = ClientTls::new(&TlsSide { hostname_verification: false, ..bench.client() }, &TlsRole::Client)
        .unwrap()
        .0;
    assert!(handshake_with_host(&acceptor, &any, "zk9.example").await.1.is_ok());
}

/// Issues a certificate for `name` from the fixture's CA. Uses OpenSSL so that tests can choose a weak hash
/// or a short key.
fn issue_with_openssl(
    bench: &TlsFixture,
    name: &str,
    key: &PKey<Private>,
    hash: MessageDigest,
) -> CertificateDer<'static> {
    let of = |common_name: &str| {
        let mut name = X509NameBuilder::new().unwrap();
        name.append_entry_by_text("CN", common_name).unwrap();
        name.build()
    };
    let authority = PKey::private_key_from_pkcs8(&bench.ca.issuer.key().serialize_der()).unwrap();
    let ca = X509::from_pem(bench.ca.pem.as_bytes()).unwrap();
    let mut made = X509Builder::new().unwrap();
    made.set_version(2).unwrap();
    made.set_serial_number(&BigNum::from_u32(5).unwrap().to_asn1_integer().unwrap()).unwrap();
    made.set_subject_name(&of(name)).unwrap();
    made.set_issuer_name(ca.subject_name()).unwrap();
    made.set_pubkey(key).unwrap();
    made.set_not_before(&Asn1Time::days_from_now(0).unwrap()).unwrap();
    made.set_not_after(&Asn1Time::days_from_now(9).unwrap()).unwrap();
    made.sign(&authority, hash).unwrap();
    CertificateDer::from(made.build().to_der().unwrap())
}

#[test]
fn a_short_local_key_is_reported_with_a_remedy() {
    let bench = TlsFixture::new();
    let key = PKey::from_rsa(Rsa::generate(1024).unwrap()).unwrap();
    let certificate =
        X509::from_der(&issue_with_openssl(&bench, "zk1", &key, MessageDigest::sha256())).unwrap();
    let pem = [certificate.to_pem().unwrap(), key.private_key_to_pem_pkcs8().unwrap()].concat();
    let file = bench.write("short.pem", &String::from_utf8(pem).unwrap());
    let error_text = material::Material::load(&bench.side("short.pem"), "ssl.").err().unwrap();
    assert_eq!(error_text.file, Some(file));
    assert!(
        error_text.problem.contains("CN=zk1 has an RSA key of 1024 bits, which is too short"),
        "{error_text}"
    );
    assert!(error_text.remedy.contains("rsa_keygen_bits:3072"), "{error_text}");
}

#[test]
fn the_refusal_of_a_weak_certificate_names_it() {
    let bench = TlsFixture::new();
    let side = bench.client();
    let material = material::Material::load(&side, "ssl.").unwrap();
    let trust = trust::Trust::new(&material).unwrap();
    let key = |bits| PKey::from_rsa(Rsa::generate(bits).unwrap()).unwrap();
    let refused = |shown: &CertificateDer<'_>| {
        let purpose = purpose::Purpose::CLIENT;
        refusal::from_tls_error(&trust.verify(shown, &[], UnixTime::now(), purpose).unwrap_err())
    };
    let old = refused(&issue_with_openssl(&bench, "old", &key(2048), MessageDigest::sha1()));
    assert_eq!(old.reason, Reason::TlsWeak);
    assert_eq!(old.detail, "the certificate CN=old is signed with SHA-1");
    assert!(material.notices.is_empty(), "{:?}", material.notices);
    let untrusted = authority("another authority").issue("old", &[], |_| ());
    let untrusted = CertificateDer::from_pem_slice(untrusted.as_bytes()).unwrap();
    assert_eq!(refused(&untrusted).reason, Reason::TlsUnknownCa);
}

#[tokio::test]
async fn a_certificate_is_useless_without_its_key() {
    let bench = TlsFixture::new();
    let server = ServerTls::new(&bench.server(), TlsRole::Client).unwrap().0;
    let other = bench.ca.issue("other", &[], |_| ());
    let other = CertificateDer::from_pem_slice(other.as_bytes()).unwrap();
    let short = PKey::from_rsa(Rsa::generate(1024).unwrap()).unwrap();
    let short = issue_with_openssl(&bench, "short", &short, MessageDigest::sha256());
    for version in ["TLSv1.2", "TLSv1.3"] {
        for (shown, detail) in [(&other, "wrong signature"), (&short, "CN=short has an RSA key of 1024 bits")]
        {
            let client = TlsSide { enabled_protocols: vec![version.to_owned()], ..bench.client() };
            let connector = resuming_connector(&client, Some(vec![shown.clone()]));
            let (ours, theirs) = tokio::io::duplex(64 << 10);
            let connect = connector.connect(hosts::server_name("localhost").unwrap(), theirs);
            let refusal = tokio::join!(server.accept(ours, peer_address()), connect).0.unwrap_err();
            assert!(refusal.detail.contains(detail), "{refusal:?}");
        }
    }
}

#[test]
fn a_cached_path_still_expires() {
    let bench = TlsFixture::new();
    let trust = trust::Trust::new(&material::Material::load(&bench.client(), "ssl.").unwrap()).unwrap();
    let pem = bench.ca.issue("client", &[], |params| {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(2020, 1, 1);
    });
    let shown = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    let verify = |now| trust.verify(&shown, &[], now, purpose::Purpose::CLIENT);
    verify(UnixTime::since_unix_epoch(std::time::Duration::from_secs(1_500_000_000))).unwrap();
    let refusal = refusal::from_tls_error(&verify(UnixTime::now()).unwrap_err());
    assert_eq!(refusal.detail, "a certificate in the chain expired at 2020-01-01T00:00:00Z");
}

#[tokio::test]
async fn critical_policies_are_no_reason_to_refuse() {
    let bench = TlsFixture::new();
    let with = |changed: bool| {
        move |params: &mut CertificateParams| {
            let policy = vec![0x30, 6, 0x30, 4, 6, 2, 0x2a, 3];
            let mut extension = CustomExtension::from_oid_content(&[2, 5, 29, 32], policy);
            extension.set_criticality(changed);
            params.custom_extensions.push(extension);
        }
    };
    for critical in [false, true] {
        bench.write("server.pem", &bench.ca.issue("server", &["localhost"], with(critical)));
        bench.write("client.pem", &bench.ca.issue("client", &[], with(critical)));
        for version in ["TLSv1.2", "TLSv1.3"] {
            let server = TlsSide { enabled_protocols: vec![version.to_owned()], ..bench.server() };
            let (there, here) = handshake(&server, &bench.client()).await;
            assert_eq!(there.unwrap().unwrap().name, "CN=client");
            here.unwrap();
        }
    }
    // A certificate that was modified after it was signed must still be rejected.
    let trust = trust::Trust::new(&material::Material::load(&bench.client(), "ssl.").unwrap()).unwrap();
    let text = bench.ca.issue("client", &[], with(true));
    let mut der = CertificateDer::from_pem_slice(text.as_bytes()).unwrap().to_vec();
    let at = der.windows(6).position(|bytes| bytes == *b"client").unwrap();
    der[at] = b'C';
    let verdict = trust.verify(&CertificateDer::from(der), &[], UnixTime::now(), purpose::Purpose::CLIENT);
    assert_eq!(verdict, Err(rustls::CertificateError::BadSignature.into()));
}

#[tokio::test]
async fn revoked_and_unlisted_certificates_are_refused() {
    let bench = TlsFixture::new();
    let client = bench.client();
    let lists =
        |file: &str, text: String| TlsSide { crl_path: vec![bench.write(file, &text)], ..bench.server() };
    let revoked = lists("revoked.pem", bench.ca.revoke(7, 2099));
    assert_eq!(reason(handshake(&revoked, &client).await.0), Reason::TlsRevoked);
    let other = lists("other.pem", bench.ca.revoke(8, 2099));
    assert!(handshake(&other, &client).await.0.is_ok());
    let outdated = lists("outdated.pem", bench.ca.revoke(8, 2026));
    assert_eq!(reason(handshake(&outdated, &client).await.0), Reason::TlsRevoked);
    let unknown = lists("unknown.pem", authority("another authority").revoke(8, 2099));
    assert_eq!(reason(handshake(&unknown, &client).await.0), Reason::TlsRevoked);
    assert!(ServerTls::new(&TlsSide { crl: true, ..bench.server() }, TlsRole::Client).is_err());
    assert!(ServerTls::new(&TlsSide { ocsp: true, ..bench.server() }, TlsRole::Client).is_err());
}

#[tokio::test]
async fn the_host_of_a_client_is_checked_if_enabled() {
    let bench = TlsFixture::new();
    bench.write("elsewhere.pem", &bench.ca.issue("client", &["10.9.8.7", "app.example"], |_| ()));
    let elsewhere = bench.side("elsewhere.pem");
    let on = TlsSide { client_hostname_verification: true, ..bench.server() };
    assert!(handshake(&on, &bench.client()).await.0.is_ok());
    assert_eq!(reason(handshake(&on, &elsewhere).await.0), Reason::TlsHost);
    let named = TlsSide { allowed_names: vec!["app.example".to_owned()], ..on.clone() };
    assert!(handshake(&named, &elsewhere).await.0.is_ok());
    let off = TlsSide { hostname_verification: false, ..on };
    assert!(handshake(&off, &elsewhere).await.0.is_ok());
}

#[tokio::test]
async fn servers_are_bound_to_the_hosts_of_the_ensemble() {
    let bench = TlsFixture::new();
    bench.write("zk2.pem", &bench.ca.issue("anything", &["zk2.example"], |_| ()));
    let side = |key: &str| TlsSide { client_hostname_verification: true, ..bench.side(key) };
    bench.server();
    let role = || TlsRole::Quorum { hosts: vec!["zk1.example".to_owned(), "zk2.example".to_owned()] };
    let acceptor = ServerTls::new(&side("server.pem"), role()).unwrap().0;
    let member = ClientTls::new(&side("zk2.pem"), &role()).unwrap().0;
    assert!(handshake_with_host(&acceptor, &member, "localhost").await.0.is_ok());
    bench.client();
    let intruder = ClientTls::new(&side("client.pem"), &role()).unwrap().0;
    assert_eq!(reason(handshake_with_host(&acceptor, &intruder, "localhost").await.0), Reason::TlsHost);
    let allowed = TlsSide { allowed_names: vec![LOOPBACK.to_owned()], ..side("server.pem") };
    let acceptor = ServerTls::new(&allowed, role()).unwrap().0;
    assert!(handshake_with_host(&acceptor, &intruder, "localhost").await.0.is_ok());
}

#[tokio::test]
async fn a_self_signed_authority_in_the_trust_store_may_be_the_peer_itself() {
    let bench = TlsFixture::new();
    let alone = |not_after: i32| {
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, "alone");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(not_after, 1, 1);
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        (pem.clone(), pem + &key.serialize_pem())
    };
    for (until, fine) in [(2099, true), (2024, false)] {
        let (shown, with_key) = alone(until);
        bench.write("alone.pem", &with_key);
        bench.write("ca.pem", &shown);
        let side = bench.side("alone.pem");
        let (there, here) = handshake(&side, &side).await;
        if fine {
            assert_eq!(there.unwrap().unwrap().name, "CN=alone");
            here.unwrap();
        } else {
            assert_eq!(reason(here), Reason::TlsExpired);
        }
    }
}

#[tokio::test]
async fn a_store_with_only_a_key_trusts_that_key() {
    let bench = TlsFixture::new();
    let key = KeyPair::generate().unwrap();
    let certificate =
        CertificateParams::new(vec!["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
    let store = openssl::pkcs12::Pkcs12::builder()
        .pkey(&openssl::pkey::PKey::private_key_from_der(&key.serialize_der()).unwrap())
        .cert(&openssl::x509::X509::from_der(certificate.der()).unwrap())
        .build2("")
        .unwrap();
    let mut side = bench.side("shared.p12");
    std::fs::write(side.key_store.location.as_ref().unwrap(), store.to_der().unwrap()).unwrap();
    side.trust_store = side.key_store.clone();
    let (there, here) = handshake(&side, &side).await;
    assert!(there.unwrap().is_some());
    here.unwrap();
}

#[tokio::test]
async fn changed_files_are_reloaded_unless_they_are_broken() {
    let bench = TlsFixture::new();
    let client = ClientTls::new(&bench.client(), &TlsRole::Client).unwrap().0;
    let server = ServerTls::new(&bench.server(), TlsRole::Client).unwrap().0;
    assert_eq!(server.poll(&Audience::Clients), ReloadOutcome::Unchanged);
    bench.write("server.pem", "no PEM at all");
    let ReloadOutcome::Failed(why) = server.poll(&Audience::Clients) else {
        panic!("a broken file was not rejected")
    };
    assert!(why.to_string().contains("server.pem"), "{why}");
    assert_eq!(server.poll(&Audience::Clients), ReloadOutcome::Unchanged);
    assert!(handshake_with_host(&server, &client, "localhost").await.1.is_ok(), "the old key stays in use");
    bench.write("server.pem", &bench.ca.issue("server", &["new.example"], |_| ()));
    let warning =
        "clients may reject the new certificate: it is for new.example, not for localhost, 127.0.0.1";
    assert_eq!(server.poll(&Audience::Clients), ReloadOutcome::Reloaded(vec![warning.to_owned()]));
    assert_eq!(reason(handshake_with_host(&server, &client, "localhost").await.1), Reason::TlsHost);
    assert!(handshake_with_host(&server, &client, "new.example").await.1.is_ok());
    assert!(Path::new(&bench.path("server.pem")).exists());
}

/// Returns a connector that resumes TLS sessions, as the Java client and kazoo do. If `shown` is given, it is
/// presented instead of the chain in the key store.
fn resuming_connector(
    side: &TlsSide,
    shown: Option<Vec<CertificateDer<'static>>>,
) -> tokio_rustls::TlsConnector {
    let material = material::Material::load(side, "ssl.").unwrap();
    let mut own = CertifiedKey::clone(material.certified_key.as_ref().unwrap());
    own.cert = shown.unwrap_or(own.cert);
    let config = rustls::ClientConfig::builder_with_provider(Arc::clone(&material.engine.provider))
        .with_protocol_versions(&material.engine.versions)
        .unwrap()
        .with_root_certificates(Arc::clone(&material.roots))
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    tokio_rustls::TlsConnector::from(Arc::new(config))
}

#[tokio::test]
async fn sessions_are_resumed_with_their_identity_until_a_reload() {
    let bench = TlsFixture::new();
    let server = ServerTls::new(&bench.server(), TlsRole::Client).unwrap().0;
    // Many old key stores have an unrelated, long-expired certificate in their chain.
    let mut past = CertificateParams::new(Vec::new()).unwrap();
    past.not_after = date_time_ymd(2020, 1, 1);
    let past = past.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone();
    let own =
        material::Material::load(&bench.client(), "ssl.").unwrap().certified_key.unwrap().cert[0].clone();
    let connector = resuming_connector(&bench.client(), Some(vec![own, past]));
    let mut kinds = Vec::new();
    for round in 0..3 {
        if round == 2 {
            bench.write("ca.pem", &format!("{}\n", bench.ca.pem));
            assert_eq!(server.poll(&Audience::Clients), ReloadOutcome::Reloaded(Vec::new()));
        }
        let (ours, theirs) = tokio::io::duplex(64 << 10);
        let accept = async {
            let (mut stream, identity) = server.accept(ours, peer_address()).await.unwrap();
            stream.write_all(b"x").await.unwrap();
            stream.flush().await.unwrap();
            assert_eq!(identity.unwrap().name, "CN=client");
            stream.get_ref().1.handshake_kind().unwrap()
        };
        let connect = async {
            let name = hosts::server_name("localhost").unwrap();
            let mut stream = connector.connect(name, theirs).await.unwrap();
            stream.read_exact(&mut [0]).await.unwrap(); // This read also receives the session ticket.
        };
        kinds.push(tokio::join!(accept, connect).0);
    }
    assert_eq!(kinds, [HandshakeKind::Full, HandshakeKind::Resumed, HandshakeKind::Full]);
}

#[tokio::test]
async fn a_session_is_not_resumed_after_the_revocation_list_has_expired() {
    for lifetime in [2, 8, 32, 128] {
        if let Some((before, after)) = handshakes_around_expiry(lifetime).await {
            assert_eq!(before, [(Ok(()), HandshakeKind::Full), (Ok(()), HandshakeKind::Resumed)]);
            assert_eq!(after, (Err(Reason::TlsRevoked), HandshakeKind::Resumed));
            return;
        }
    }
    panic!("two handshakes take minutes");
}

type HandshakeOutcome = (Result<(), Reason>, HandshakeKind);

/// Makes two handshakes under a revocation list that is accepted for `lifetime` seconds, and one afterwards. Returns
/// `None` if the machine was too slow for the first two.
async fn handshakes_around_expiry(lifetime: i64) -> Option<([HandshakeOutcome; 2], HandshakeOutcome)> {
    let bench = TlsFixture::new();
    let connector = resuming_connector(&bench.client(), None);
    let side = bench.server();
    let now = || crate::os::clock::wall_ms() / 1000;
    let expiry = now() + lifetime;
    let list = bench.write("list.pem", &bench.ca.revoke_until(8, expiry - 15 * 60));
    let server = ServerTls::new(&TlsSide { crl_path: vec![list], ..side }, TlsRole::Client);
    let server = (now() < expiry).then_some(server)?.unwrap().0;
    let handshake = async || {
        let (ours, theirs) = tokio::io::duplex(64 << 10);
        let accept = async {
            let (mut stream, _) = server.accept(ours, peer_address()).await.map_err(|why| why.reason)?;
            stream.write_all(b"x").await.unwrap();
            stream.flush().await.unwrap();
            Ok(())
        };
        let connect = async {
            let mut stream =
                connector.connect(hosts::server_name("localhost").unwrap(), theirs).await.unwrap();
            let _ = stream.read_exact(&mut [0]).await; // This read also receives the session ticket.
            stream.get_ref().1.handshake_kind().unwrap()
        };
        tokio::join!(accept, connect)
    };
    let before = [handshake().await, handshake().await];
    let left = u64::try_from(expiry - now()).ok().filter(|seconds| *seconds > 0)?;
    tokio::time::sleep(Duration::from_secs(left + 1)).await;
    Some((before, handshake().await))
}

#[tokio::test]
async fn silent_peers_and_too_many_of_them_are_refused() {
    let bench = TlsFixture::new();
    let server = ServerTls::new(&bench.server(), TlsRole::Client).unwrap().0.with_handshake_limit(1);
    let (ours, silent) = tokio::io::duplex(1024);
    let mut first = Box::pin(server.accept(ours, peer_address()));
    assert!(poll_once(&mut first).is_none());
    assert_eq!(server.handshakes(), 1);
    let (ours, _) = tokio::io::duplex(1024);
    assert_eq!(reason(server.accept(ours, peer_address()).await.map(|_| ())), Reason::TlsBusy);
    drop(silent);
    assert_eq!(reason(first.await.map(|_| ())), Reason::TlsHandshake);
    assert_eq!(server.handshakes(), 0);
}

/// Polls the future once, and returns its output if it is ready.
fn poll_once<F: Future + Unpin>(future: &mut F) -> Option<F::Output> {
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    match std::pin::Pin::new(future).poll(&mut cx) {
        std::task::Poll::Ready(output) => Some(output),
        std::task::Poll::Pending => None,
    }
}

#[test]
fn configuration_errors_name_the_setting_or_file() {
    let bench = TlsFixture::new();
    let server = bench.server();
    let why = |side: &TlsSide| ServerTls::new(side, TlsRole::Client).unwrap_err().to_string();
    let without_key = TlsSide { key_store: Default::default(), ..server.clone() };
    assert!(why(&without_key).contains("ssl.keyStore.location"));
    let without_trust = TlsSide { trust_store: Default::default(), ..server.clone() };
    assert!(why(&without_trust).contains("ssl.trustStore.location"));
    assert!(
        ServerTls::new(&TlsSide { client_auth: ClientAuth::None, ..without_trust }, TlsRole::Client).is_ok()
    );
    let two = bench.ca.issue("one", &[], |_| ());
    let other = bench.ca.issue("two", &[], |_| ());
    let split = |text: &str| text.split_at(text.find("-----BEGIN PRIVATE").unwrap()).0.to_owned();
    let mixed = split(&two) + &other[other.find("-----BEGIN PRIVATE").unwrap()..];
    bench.write("mixed.pem", &mixed);
    assert!(why(&bench.side("mixed.pem")).contains("does not match its private key"));
    bench.write("certificate.pem", &split(&two));
    assert!(why(&bench.side("certificate.pem")).contains("no private key"));
}

#[tokio::test]
async fn only_a_revocation_by_its_own_ca_ends_an_open_connection() {
    let bench = TlsFixture::new();
    let server = ServerTls::new(&bench.server(), TlsRole::Client).unwrap().0;
    let client = ClientTls::new(&bench.client(), &TlsRole::Client).unwrap().0;
    let enforce = |list: String| {
        let side = TlsSide { crl_path: vec![bench.write("list.pem", &list)], ..bench.server() };
        let other_port = ServerTls::new(&side, TlsRole::Client).unwrap().0;
        server.peers().enforce(&other_port.trusts()).len()
    };
    let (ours, theirs) = tokio::io::duplex(64 << 10);
    let (accepted, connected) =
        tokio::join!(server.accept(ours, peer_address()), client.connect(theirs, "localhost"));
    let mut ours = accepted.unwrap().0;
    let mut theirs = connected.unwrap();
    let expired = bench.ca.revoke(8, 2026);
    let namesake = authority("the authority").revoke(7, 2099);
    for list in [expired, namesake, authority("another authority").revoke(7, 2099)] {
        assert_eq!(enforce(list), 0);
        theirs.write_u8(1).await.unwrap();
        theirs.flush().await.unwrap();
        assert_eq!(ours.read_u8().await.unwrap(), 1);
    }
    let idle = tokio::spawn(async move { ours.read_u8().await });
    tokio::task::yield_now().await;
    assert_eq!(enforce(bench.ca.revoke(7, 2099)), 1);
    let read = tokio::time::timeout(std::time::Duration::from_secs(60), idle).await.unwrap().unwrap();
    assert!(read.unwrap_err().to_string().contains("revoked"));
    assert_eq!(reason(handshake_with_host(&server, &client, "localhost").await.0), Reason::TlsRevoked);
}

#[tokio::test]
async fn a_revocation_list_in_der_revokes() {
    let bench = TlsFixture::new();
    let file = bench.path("list.crl");
    let server = TlsSide { crl_path: vec![file.clone()], ..bench.server() };
    for (serial, expected) in [(8, None), (7, Some(Reason::TlsRevoked))] {
        std::fs::write(&file, &crl::parse(bench.ca.revoke(serial, 2100).as_bytes())[0]).unwrap();
        assert_eq!(handshake(&server, &bench.client()).await.0.err().map(|why| why.reason), expected);
    }
}

#[tokio::test]
async fn a_server_that_asks_for_no_certificate_grants_no_identity() {
    let bench = TlsFixture::new();
    let server = TlsSide { client_auth: ClientAuth::None, ..bench.server() };
    assert!(handshake(&server, &bench.client()).await.0.unwrap().is_none());
}
