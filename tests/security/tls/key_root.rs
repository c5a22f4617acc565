//! Tests which certificates a PKCS#12 file trusts if it is both the key store and the trust store.

use std::process::Command;
use std::time::Duration;

use crate::need;
use crate::support::dirs::Dir;
use crate::support::pki::require_tool;
use crate::support::{ox, ports, process};

const LIMIT: Duration = Duration::from_secs(300);

/// Each store has a key from the CA `company`. keytool adds `cluster` to all but one, with each of its encryptions.
const CREATE_STORES: &str = r#"
key='-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'
for ca in company cluster; do openssl req -x509 $key -days 900 -subj /CN=$ca -keyout $ca.key -out $ca.crt; done
echo subjectAltName=IP:127.0.0.1 > extensions
for name in server peer; do
    openssl req $key -subj /CN=$name -keyout $name.key |
        openssl x509 -req -CA company.crt -CAkey company.key -CAcreateserial -days 400 -extfile extensions -out $name.crt
done
create() { openssl pkcs12 -export -name key -inkey server.key -in server.crt -passout pass:changeit "$@"; }
trust() { keytool -J-XX:TieredStopAtLevel=1 -noprompt -importcert -storepass changeit -keystore $1 -alias $2 -file $2.crt; }
cat company.crt cluster.crt > both.crt
create -certfile both.crt -caname company -caname cluster -out openssl.p12
for cipher in AES-256-CBC PBE-SHA1-3DES PBE-SHA1-RC2-40 NONE; do
    create -legacy -certpbe $cipher -certfile company.crt -out $cipher.p12
    trust $cipher.p12 cluster
done
for name in company server peer; do
    cp AES-256-CBC.p12 with-$name.p12
    trust with-$name.p12 $name
done
chmod 644 *.p12
"#;

/// Runs `check` for a member that uses `store` under `prefix`. Returns whether it passes, and its output.
fn check(home: &Dir, store: &str, prefix: &str, setting: &str) -> (bool, String) {
    let dir = home.path().display();
    let mut lines = vec![format!("dataDir={dir}\nclientPort={}\n{setting}", ports::free())];
    lines.push("tickTime=2000\ninitLimit=10\nsyncLimit=5\nadmin.enableServer=false".to_owned());
    lines.extend((1..=3).map(|id| format!("server.{id}=127.0.0.1:{}:{}", ports::free(), ports::free())));
    for kind in ["keyStore", "trustStore"] {
        lines.push(format!("{prefix}{kind}.location={dir}/{store}.p12\n{prefix}{kind}.password=changeit"));
    }
    home.write("myid", "1");
    let config = home.write("zoo.cfg", &lines.join("\n"));
    let (status, output) =
        process::run(ox::command(&["check", config.to_str().unwrap()]), None, LIMIT).unwrap();
    (status.success(), output.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn the_root_of_a_key_is_dropped_only_if_keytool_has_marked_other_entries() {
    need!("the root of a key", require_tool("openssl"));
    need!("the root of a key", require_tool("keytool"));
    let home = Dir::new("key-root");
    let mut command = Command::new("sh");
    command.args(["-ec", CREATE_STORES]).current_dir(home.path());
    let (status, output) = process::run(command, None, LIMIT).unwrap();
    assert!(status.success(), "{output}");
    let names_root = |output: &str| output.contains("CN=company") && output.contains("keytool -importcert");
    for store in ["AES-256-CBC", "PBE-SHA1-3DES", "PBE-SHA1-RC2-40", "NONE", "with-server"] {
        let (passes, output) = check(&home, store, "ssl.quorum.", "sslQuorum=true");
        assert!(!passes && names_root(&output) && output.contains("refuse each other"), "{store}: {output}");
        assert!(!output.contains("will reject this server's"), "a shared key still works: {output}");
        let (passes, output) = check(&home, store, "ssl.", "client.portUnification=true");
        assert!(passes && names_root(&output), "{store}: {output}");
    }
    let (passes, output) = check(&home, "with-peer", "ssl.quorum.", "sslQuorum=true");
    assert!(passes && names_root(&output), "the members are trusted individually: {output}");
    for store in ["openssl", "with-company"] {
        let (passes, output) = check(&home, store, "ssl.quorum.", "sslQuorum=true");
        assert!(passes && !names_root(&output), "{store}: {output}");
    }
}
