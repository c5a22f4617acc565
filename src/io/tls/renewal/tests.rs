//! Tests that bad renewals are refused, and that legitimate ones never are.

mod renewed_ca;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CustomExtension, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SanType,
    date_time_ymd,
};

use super::*;
use crate::config::Settings;
use crate::tls::expiry::{ListFreshness, ListStatus};
use crate::tls::notice::TlsNotice;

const HOST: &str = "zk1.example";

struct Ca {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl Ca {
    fn new(name: &str, parent: Option<&Ca>) -> Ca {
        Ca::with(name, parent, |_| ())
    }

    fn expired(name: &str, parent: &Ca) -> Ca {
        Ca::with(name, Some(parent), |own| own.not_after = date_time_ymd(2020, 1, 1))
    }

    fn with(name: &str, parent: Option<&Ca>, change: impl FnOnce(&mut CertificateParams)) -> Ca {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let signed = parent.map_or_else(|| params.self_signed(&key), |ca| params.signed_by(&key, &ca.issuer));
        Ca { pem: signed.unwrap().pem(), issuer: Issuer::new(params, key) }
    }

    fn issue(&self, serial: u64, change: impl FnOnce(&mut CertificateParams)) -> String {
        let mut params = CertificateParams::new(vec![HOST.to_owned()]).unwrap();
        params.serial_number = Some(serial.into());
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        key.serialize_pem() + &params.signed_by(&key, &self.issuer).unwrap().pem()
    }

    fn revoke(&self, serial: u64) -> String {
        self.revoke_until(serial, 2999)
    }

    fn revoke_until(&self, serial: u64, year: i32) -> String {
        self.revoke_all_until(&[serial], year)
    }

    fn revoke_all_until(&self, serials: &[u64], year: i32) -> String {
        let time = date_time_ymd(2025, 1, 1);
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: time,
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: time,
            next_update: date_time_ymd(year, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).unwrap().pem().unwrap()
    }
}

/// The serial number of the certificate in use, and whether a file is being refused.
type PortState = (u8, bool);

struct Port {
    home: tempfile::TempDir,
    renewal: Renewal,
    audience: Audience,
}

impl Port {
    fn new(audience: Audience, key: &str, trust: &str) -> Port {
        let home = tempfile::tempdir().unwrap();
        let mut side = Settings::default().tls.quorum;
        for (store, name, text) in
            [(&mut side.key_store, "key.pem", key), (&mut side.trust_store, "ca.pem", trust)]
        {
            std::fs::write(store.location.insert(home.path().join(name)), text).unwrap();
        }
        Port { renewal: Renewal::load(&side, "ssl.").unwrap(), home, audience }
    }

    fn replace(&mut self, name: &str, text: &str) -> PortState {
        let fresh = self.home.path().join("fresh");
        std::fs::write(&fresh, text).unwrap();
        std::fs::rename(fresh, self.home.path().join(name)).unwrap();
        self.poll_in(2100)
    }

    fn poll_in(&mut self, year: i32) -> PortState {
        self.renewal.poll(&self.audience, date_time_ymd(year, 6, 1).unix_timestamp(), |_| Ok(()));
        (own_certificate(self.renewal.in_use()).unwrap().serial[0], self.renewal.refusal().is_some())
    }
}

fn members() -> Audience {
    Audience::Members { purposes: &[Purpose::SERVER, Purpose::CLIENT], hosts: vec![HOST.to_owned()] }
}

#[test]
fn a_defective_certificate_is_refused_until_a_good_one_arrives() {
    let root = Ca::new("root", None);
    let ca = Ca::new("issuing", Some(&root));
    let only = |usage| ca.issue(2, |own| own.extended_key_usages = vec![usage]) + &ca.pem;
    for (case, store, matters_to_clients) in [
        ("no intermediate", ca.issue(2, |_| ()), true),
        ("expired", ca.issue(2, |own| own.not_after = date_time_ymd(2020, 1, 1)) + &ca.pem, true),
        ("empty", String::new(), true),
        ("clients only", only(ExtendedKeyUsagePurpose::ClientAuth), true),
        ("servers only", only(ExtendedKeyUsagePurpose::ServerAuth), false),
        ("no host", ca.issue(2, |own| own.subject_alt_names.clear()) + &ca.pem, false),
        ("another CA", Ca::new("other", None).issue(2, |_| ()), false),
    ] {
        for (audience, is_refused) in [(members(), true), (Audience::Clients, matters_to_clients)] {
            let mut port = Port::new(audience, &(ca.issue(1, |_| ()) + &ca.pem), &root.pem);
            assert_eq!(
                port.replace("key.pem", &store),
                (if is_refused { 1 } else { 2 }, is_refused),
                "{case}"
            );
            assert_eq!(port.replace("key.pem", &(ca.issue(3, |_| ()) + &ca.pem)), (3, false), "{case}");
        }
    }
}

#[test]
fn the_files_of_a_ca_rotation_may_arrive_in_any_order() {
    let old = Ca::new("old", None);
    let new = Ca::new("new", None);
    let both = ("ca.pem", old.pem.clone() + &new.pem);
    let key = ("key.pem", new.issue(2, |_| ()));
    let only_new = ("ca.pem", new.pem.clone());
    for steps in [
        vec![(&both, (1, false)), (&key, (2, false)), (&only_new, (2, false))],
        vec![(&key, (1, true)), (&both, (2, false)), (&only_new, (2, false))],
        vec![(&both, (1, false)), (&only_new, (1, true)), (&key, (2, false))],
        vec![(&only_new, (1, true)), (&key, (2, false))],
        vec![(&key, (1, true)), (&only_new, (2, false))],
    ] {
        let mut port = Port::new(members(), &old.issue(1, |_| ()), &old.pem);
        for ((name, text), expected) in steps {
            assert_eq!(port.replace(name, text), expected);
        }
        assert_eq!(port.renewal.in_use().trusted.len(), 1);
    }
}

#[test]
fn a_refusal_ends_when_the_new_certificate_begins_or_the_old_one_expires() {
    let ca = Ca::new("ca", None);
    let mut port = Port::new(members(), &ca.issue(1, |_| ()), &ca.pem);
    let early = ca.issue(2, |own| {
        own.not_before = date_time_ymd(2101, 1, 1);
        own.not_after = date_time_ymd(2102, 1, 1);
    });
    assert_eq!(port.replace("key.pem", &early), (1, true));
    assert_eq!(port.poll_in(2101), (2, false));
    std::fs::write(port.home.path().join("key.pem"), Ca::new("other", None).issue(3, |_| ())).unwrap();
    assert_eq!(port.poll_in(2101), (2, true));
    assert_eq!(port.poll_in(2102), (3, false));
}

#[test]
fn a_refused_certificate_holds_back_neither_trust_nor_revocation() {
    let ca = Ca::new("ca", None);
    let mut port = Port::new(members(), &ca.issue(1, |_| ()), &ca.pem);
    assert_eq!(port.replace("key.pem", &ca.issue(2, |own| own.subject_alt_names.clear())), (1, true));
    assert_eq!(port.replace("ca.pem", &(Ca::new("next", None).pem + &ca.pem)), (1, true));
    port.renewal.side.crl_path = vec![port.home.path().join("crl.pem")];
    assert_eq!(port.replace("crl.pem", &ca.revoke(9)), (1, true));
    assert_eq!((port.renewal.in_use().trusted.len(), port.renewal.in_use().crls.len()), (2, 1));
    assert_eq!(port.replace("crl.pem", &ca.revoke(1)), (2, false));
}

#[test]
fn a_test_that_the_old_certificate_fails_does_not_apply() {
    let ca = Ca::new("ca", None);
    let shared = |serial| ca.issue(serial, |own| own.subject_alt_names.clear());
    for trust in [&ca.pem, &Ca::new("only the peers", None).pem] {
        assert_eq!(Port::new(members(), &shared(1), trust).replace("key.pem", &shared(2)), (2, false));
    }
}

fn is_accepted(key: &str, trust: &str, purpose: Purpose) -> bool {
    let now = date_time_ymd(2100, 1, 1).unix_timestamp();
    chain_defect(Port::new(members(), key, trust).renewal.in_use(), &[purpose], now).is_none()
}

#[test]
fn a_pinned_certificate_vouches_only_for_its_owner() {
    let other = Ca::new("other", None);
    for (flag, parent) in [(IsCa::ExplicitNoCa, None), (IsCa::NoCa, None), (IsCa::ExplicitNoCa, Some(&other))]
    {
        let pin = Ca::with("pin", parent, |own| own.is_ca = flag);
        for purpose in [Purpose::SERVER, Purpose::CLIENT] {
            assert!(is_accepted(&(pin.issuer.key().serialize_pem() + &pin.pem), &pin.pem, purpose));
            assert!(!is_accepted(&(pin.issue(1, |_| ()) + &pin.pem), &pin.pem, purpose));
        }
    }
}

#[test]
fn a_pinned_certificate_may_be_renewed_with_its_key_and_names() {
    let key = KeyPair::generate().unwrap();
    let sign = |host: &str, year| {
        let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
        params.not_after = date_time_ymd(year, 1, 1);
        params.self_signed(&key).unwrap().pem()
    };
    for (host, expected) in [(HOST, true), ("zk2.example", false)] {
        let store = key.serialize_pem() + &sign(host, 2300);
        assert_eq!(is_accepted(&store, &sign(HOST, 2200), Purpose::CLIENT), expected);
    }
}

#[test]
fn a_certificate_for_another_use_is_not_a_client() {
    let ca = Ca::new("ca", None);
    let mut server_type =
        CustomExtension::from_oid_content(&[2, 16, 840, 1, 113_730, 1, 1], vec![3, 2, 6, 0x40]);
    server_type.set_criticality(true);
    let server = ca.issue(1, |own| own.custom_extensions.push(server_type));
    assert!(is_accepted(&server, &ca.pem, Purpose::SERVER));
    assert!(!is_accepted(&server, &ca.pem, Purpose::CLIENT));
    let signer = Ca::with("signer", Some(&ca), |own| own.key_usages = vec![KeyUsagePurpose::KeyCertSign]);
    assert!(!is_accepted(&(signer.issuer.key().serialize_pem() + &signer.pem), &ca.pem, Purpose::CLIENT));
}

#[test]
fn an_expired_intermediate_counts_only_if_the_chain_needs_it() {
    let root = Ca::new("root", None);
    let ca = Ca::new("issuing", Some(&root));
    let expired = Ca::expired("issuing", &root);
    let cross = Ca::expired("root", &Ca::new("old root", None));
    for trust in [&root.pem, &Ca::new("only the clients", None).pem] {
        let mut port = Port::new(Audience::Clients, &(ca.issue(1, |_| ()) + &ca.pem), trust);
        let broken = expired.issue(2, |_| ()) + &expired.pem;
        assert_eq!(port.replace("key.pem", &broken), (1, true));
        let padded = ca.issue(3, |_| ()) + &expired.pem + &ca.pem + &cross.pem;
        assert_eq!(port.replace("key.pem", &padded), (3, false));
        assert!(port.renewal.in_use().limiting_issuer().is_none());
        let started = Port::new(Audience::Clients, &broken, trust);
        assert!(started.renewal.in_use().notice_texts().concat().contains("CN=issuing has expired"));
    }
}

#[test]
fn a_doubtful_certificate_is_loaded_and_reported_until_it_is_corrected() {
    let root = Ca::new("root", None);
    let next = Ca::new("next", Some(&root));
    let mut port = Port::new(Audience::Clients, &root.issue(1, |_| ()), &root.pem);
    let elsewhere = vec![SanType::DnsName("zk9.example".try_into().unwrap())];
    for (store, why) in [
        (next.issue(2, |_| ()), "intermediate"),
        (root.issue(2, |own| own.subject_alt_names = elsewhere), "zk9.example"),
    ] {
        assert_eq!(port.replace("key.pem", &store), (2, false));
        port.replace("ca.pem", &root.pem);
        assert!(port.renewal.doubt().unwrap().contains(why));
        assert_eq!(port.replace("key.pem", &(next.issue(3, |_| ()) + &next.pem)), (3, false));
        assert_eq!(port.renewal.doubt(), None);
    }
}

#[test]
fn an_unusable_store_does_not_hold_back_revocation() {
    let ca = Ca::new("ca", None);
    let mismatched = KeyPair::generate().unwrap().serialize_pem() + &ca.pem;
    for (name, text) in [("key.pem", mismatched.as_str()), ("ca.pem", "")] {
        let mut port = Port::new(Audience::Clients, &ca.issue(1, |_| ()), &ca.pem);
        assert_eq!(port.replace(name, text), (1, true));
        port.renewal.side.crl_path = vec![port.home.path().join("crl.pem")];
        assert_eq!(port.replace("crl.pem", &ca.revoke(9)), (1, true));
        assert_eq!(port.renewal.in_use().crls.len(), 1);
    }
}

#[test]
fn a_current_list_stays_until_it_has_a_replacement_that_works() {
    let ca = Ca::new("ca", None);
    for (case, list) in [
        ("expired", ca.revoke_until(8, 2026)),
        ("another key", Ca::new("ca", None).revoke(8)),
        ("another CA", Ca::new("other", None).revoke(8)),
    ] {
        let mut port = Port::new(members(), &ca.issue(1, |_| ()), &ca.pem);
        port.renewal.side.crl_path = vec![port.home.path().join("crl.pem")];
        assert_eq!(port.replace("crl.pem", &ca.revoke_until(9, 2200)), (1, false));
        assert_eq!(port.replace("crl.pem", &list), (1, true), "{case}");
        let now = date_time_ymd(2100, 6, 1).unix_timestamp();
        assert_eq!(chain_defect(port.renewal.in_use(), &[Purpose::SERVER], now), None, "{case}");
        assert_eq!(port.replace("crl.pem", &ca.revoke(7)), (1, false), "{case}");
        assert_eq!(port.renewal.in_use().crls.len(), 1, "{case}");
    }
}

#[test]
fn each_key_of_a_renewed_ca_needs_its_own_list() {
    let old = Ca::new("ca", None);
    let new = Ca::new("ca", None);
    let now = date_time_ymd(2100, 6, 1).unix_timestamp();
    let mut port = Port::new(Audience::Clients, &new.issue(1, |_| ()), &(old.pem.clone() + &new.pem));
    port.renewal.side.crl_path = vec![port.home.path().join("crl.pem")];
    for (own_list, report) in
        [(String::new(), "has no revocation list"), (new.revoke_until(9, 2026), "has expired")]
    {
        std::fs::write(&port.renewal.side.crl_path[0], old.revoke(8) + &own_list).unwrap();
        let material = Material::load(&port.renewal.side, "ssl.").unwrap();
        assert!(chain_defect(&material, &[Purpose::CLIENT], now).is_some(), "{report}");
        assert!(material.notice_texts().concat().contains(report));
        let is_missing = |notice: &TlsNotice| matches!(notice, TlsNotice::MissingList { .. });
        assert_eq!(material.notices.iter().any(is_missing), own_list.is_empty());
    }

    assert_eq!(port.replace("crl.pem", &(old.revoke(8) + &new.revoke(9))), (1, false));
    assert!(port.renewal.in_use().coverage_notices("ssl.", now).is_empty());
    assert_eq!(port.replace("crl.pem", &old.revoke(7)), (1, true));
    assert_eq!(chain_defect(port.renewal.in_use(), &[Purpose::CLIENT], now), None);
}

#[test]
fn a_revoked_ca_in_the_trust_store_is_reported() {
    let root = Ca::new("root", None);
    let ca = Ca::with("issuing", Some(&root), |own| own.serial_number = Some(5.into()));
    let mut port = Port::new(Audience::Clients, &ca.issue(1, |_| ()), &(root.pem.clone() + &ca.pem));
    port.renewal.side.crl_path = vec![port.home.path().join("crl.pem")];
    for (serial, is_reported) in [(6, false), (5, true)] {
        port.replace("crl.pem", &root.revoke(serial));
        assert_eq!(
            port.renewal.in_use().notice_texts().concat().contains("CN=issuing is revoked"),
            is_reported
        );
    }
}

#[test]
fn the_latest_list_of_a_ca_is_reported_before_and_after_its_expiry() {
    let ca = Ca::new("ca", None);
    let mut port = Port::new(Audience::Clients, &ca.issue(1, |_| ()), &ca.pem);
    port.renewal.side.crl_path = vec![port.home.path().join("crl.pem")];
    port.replace("crl.pem", &ca.revoke_until(9, 2026));
    assert!(port.renewal.in_use().notice_texts().concat().contains("list of CN=ca has expired"));
    port.replace("crl.pem", &(ca.revoke_until(9, 2026) + &ca.revoke_until(9, 2200)));
    let material = port.renewal.in_use();
    for (minutes, expected) in [
        (-8 * 24 * 60, ListFreshness::Current),
        (-24 * 60, ListFreshness::Expiring),
        (14, ListFreshness::Expiring),
        (15, ListFreshness::Expired),
    ] {
        let now = date_time_ymd(2200, 1, 1).unix_timestamp() + minutes * 60;
        assert!(ListStatus::of_all(&material.crls, now).iter().map(|list| list.freshness).eq([expected]));
        assert_eq!(material.lists_refuse_everyone(now), expected == ListFreshness::Expired);
    }
}

#[test]
fn replaced_rewritten_and_missing_files_look_different() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a");
    let files = [file.clone()];
    let none = FileStamps::read(&files);
    std::fs::write(&file, "one").unwrap();
    let first = FileStamps::read(&files);
    assert_ne!(none, first);
    assert_eq!(first, FileStamps::read(&files));
    let other = dir.path().join("b");
    std::fs::write(&other, "two").unwrap();
    std::fs::rename(&other, &file).unwrap();
    assert_ne!(first, FileStamps::read(&files));
    std::fs::write(&file, "longer").unwrap();
    assert_ne!(first, FileStamps::read(&files));
}
