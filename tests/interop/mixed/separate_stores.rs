//! Tests members whose certificates for outgoing connections come from another CA, as ZooKeeper 3.10 allows.

use crate::need;
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::pki::Pki;
use crate::support::turns::run_beside_others;
use crate::support::{Kind, java};

#[test]
fn members_with_separate_stores_form_an_ensemble_with_3_10() {
    let _turn = run_beside_others();
    need!("mixed: separate stores", java::classpath(Kind::Java3100));
    let outgoing = Pki::new();
    for voters in [[Kind::Java3100, Kind::Oxkeeper], [Kind::Oxkeeper, Kind::Java3100]] {
        let mut plan = Plan::of(&voters).secured(Security::TLS);
        plan.lines.extend([
            format!("ssl.quorum.client.keyStore.location={}", outgoing.path("server.pem").display()),
            format!("ssl.quorum.server.trustStore.location={}", outgoing.path("ca.pem").display()),
            "ssl.quorum.clientHostnameVerification=false".to_owned(),
        ]);
        // Two voters serve only if each accepts the other.
        Group::start_led_by(&plan, voters[1]).unwrap_or_else(|why| panic!("{voters:?}: {why}"));
    }
}
