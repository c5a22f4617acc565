//! Compares the algorithms of `DigestAuthenticationProvider.digestAlg` with those of the installed JDK.

use std::path::Path;
use std::time::Duration;

use oxkeeper_core::auth::generate_digest;
use oxkeeper_core::config::{LoadRequest, load};

use super::OneFile;
use crate::need;
use crate::support::{Kind, java, process};

#[test]
fn every_hash_function_of_the_jdk_is_accepted_and_gives_the_same_hash() {
    let mut command = need!("hash functions of the JDK", java::java(Kind::Java396));
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/config_values/Digests.java"));
    let (status, output) = process::run(command, None, Duration::from_secs(120)).unwrap();
    assert!(status.success() && output.contains("digest SHA3-256 "), "{output}");
    for (name, hash) in output.lines().filter_map(|line| line.strip_prefix("digest ")?.split_once(' ')) {
        for name in [name.to_owned(), name.to_lowercase()] {
            let text =
                format!("dataDir=/d\nclientPort=2181\nDigestAuthenticationProvider.digestAlg={name}\n");
            let loaded = load(&LoadRequest::file("/c/zoo.cfg"), &OneFile(text));
            let settings = loaded.settings.unwrap_or_else(|| panic!("{name} is refused"));
            assert_eq!(
                generate_digest(settings.auth.digest_alg, "super:test"),
                format!("super:{hash}"),
                "{name}"
            );
        }
    }
}
