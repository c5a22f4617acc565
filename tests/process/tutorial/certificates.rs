//! Runs the procedures of `docs/guide/certificates.md` on running members.

use super::THREE;
use super::site::{ADMIN, Site, full_name};

/// Creates a site's own root and issuing authority.
pub const CREATE_AUTHORITY: &str =
    "new='openssl req -x509 -days 900 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    $new -subj /CN=Root$$ -keyout root.key -out root.pem
    $new -subj /CN=Issuing$$ -keyout issuing.key -out issuing.pem -CA root.pem -CAkey root.key
    openssl x509 -in root.pem -outform der -out site-ca.crt";
/// Signs all requests, and returns each chain in PKCS#7 format with the root first.
pub const SIGN_REQUESTS: &str = "mkdir -p signed
    for folder in ensemble/hosts/*; do
        openssl x509 -req -days 400 -in $folder/server.csr -copy_extensions copy \
            -CA issuing.pem -CAkey issuing.key -out own.pem
        cat root.pem issuing.pem own.pem > chain.pem
        openssl crl2pkcs7 -nocrl -certfile chain.pem -outform der -out signed/${folder##*/}
    done";

/// Installs the current certificates, and waits until every member presents its own.
fn install(site: &mut Site) {
    site.step(&[ADMIN], "copy-all");
    let output = site.step(&THREE, "install-certificates");
    assert_eq!(output.matches("changed: ").count(), THREE.len(), "{output}");
    assert!(!output.contains("Restart") && !output.contains("missed"), "{output}");
    for host in THREE.map(full_name) {
        let serial =
            site.run(ADMIN, &format!("openssl x509 -noout -serial -in ensemble/hosts/{host}/server.crt"));
        let served = format!(
            "openssl s_client -connect {host}:2281 -CAfile ensemble/clients/ca.pem -verify_return_error > served
             openssl x509 -noout -serial -in served"
        );
        site.wait_for(ADMIN, &served, &serial);
    }
}

pub fn renew(site: &mut Site) {
    site.step(&[ADMIN], "renew");
    install(site);
}

pub fn rotate(site: &mut Site) {
    for step in ["rotate-start", "rotate-switch", "rotate-finish"] {
        site.step(&[ADMIN], step);
        site.step(&[ADMIN], "copy-ca");
        install(site);
    }
}

pub fn rotate_to_own_authority(site: &mut Site) {
    site.run(ADMIN, CREATE_AUTHORITY);
    site.run(ADMIN, &(super::manual::step("rotate-start").concat() + " --ca site-ca.crt --key-type rsa2048"));
    site.step(&[ADMIN], "copy-ca");
    install(site);
    site.step(&[ADMIN], "rotate-switch");
    site.run(ADMIN, SIGN_REQUESTS);
    site.step(&[ADMIN], "import");
    install(site);
    site.step(&[ADMIN], "rotate-finish");
    site.step(&[ADMIN], "copy-ca");
    install(site);
}
