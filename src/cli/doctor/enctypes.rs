//! Kerberos encryption types, and the parsing of their names in `krb5.conf`.
//!
//! As in libkrb5, unknown names are ignored.

use crate::kerberos::keytab::enctype_name;
use crate::kerberos::krb5_conf::Krb5Conf;

/// The default list of libkrb5 1.20, in order of preference. Weak types are left out, so they count as
/// permitted only if `krb5.conf` lists them.
const DEFAULT: [i32; 6] = [18, 17, 20, 19, 25, 26];
/// The types that are offered to a KDC one at a time, to find out which keys a principal has.
pub(crate) const ALL: [i32; 8] = [18, 17, 20, 19, 26, 25, 23, 16];
/// The types that current Java and Kerberos releases reject: DES, triple DES and RC4.
pub(crate) const WEAK: [i32; 5] = [1, 3, 16, 23, 24];

/// Returns the types that clients on this machine accept. The flag is `true` if they come from
/// `permitted_enctypes`, and `false` if they are the default list.
pub(crate) fn permitted(conf: &Krb5Conf) -> (Vec<i32>, bool) {
    match conf.first(&["libdefaults", "permitted_enctypes"]) {
        Some(list) => (parse(list), true),
        None => (DEFAULT.to_vec(), false),
    }
}

/// Parses a list of types or families. A name with the prefix `-` removes its types from the list so far.
fn parse(list: &str) -> Vec<i32> {
    let mut found: Vec<i32> = Vec::new();
    for word in list.split([' ', '\t', ',']).filter(|w| !w.is_empty()) {
        let (take, name) = match word.strip_prefix('-') {
            Some(name) => (false, name),
            None => (true, word.strip_prefix('+').unwrap_or(word)),
        };
        for enctype in types_for_name(name) {
            match (take, found.contains(&enctype)) {
                (true, false) => found.push(enctype),
                (false, _) => found.retain(|&e| e != enctype),
                (true, true) => {}
            }
        }
    }
    found
}

/// Returns the types that a name, alias or family name stands for.
fn types_for_name(name: &str) -> Vec<i32> {
    match name.to_ascii_lowercase().as_str() {
        "default" => DEFAULT.to_vec(),
        "aes" => vec![18, 17, 20, 19],
        "aes256-cts-hmac-sha1-96" | "aes256-cts" | "aes256-sha1" => vec![18],
        "aes128-cts-hmac-sha1-96" | "aes128-cts" | "aes128-sha1" => vec![17],
        "aes256-cts-hmac-sha384-192" | "aes256-sha2" => vec![20],
        "aes128-cts-hmac-sha256-128" | "aes128-sha2" => vec![19],
        "camellia" => vec![26, 25],
        "camellia256-cts-cmac" | "camellia256-cts" => vec![26],
        "camellia128-cts-cmac" | "camellia128-cts" => vec![25],
        "rc4" | "arcfour-hmac" | "rc4-hmac" | "arcfour-hmac-md5" => vec![23],
        "des3" | "des3-cbc-sha1" | "des3-hmac-sha1" | "des3-cbc-sha1-kd" => vec![16],
        _ => Vec::new(),
    }
}

/// Formats the names of `types` as a comma-separated list, or as `none` if there are none.
pub(crate) fn format_types(types: &[i32]) -> String {
    match types {
        [] => "none".to_owned(),
        types => types.iter().map(|&e| enctype_name(e)).collect::<Vec<_>>().join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_read_as_libkrb5_reads_them() {
        assert_eq!(parse("aes256-cts, aes128-cts"), [18, 17]);
        assert_eq!(parse("DEFAULT -aes128-cts +rc4 unheard-of"), [18, 20, 19, 25, 26, 23]);
        assert_eq!(format_types(&[]), "none");
        assert_eq!(format_types(&[18]), "aes256-cts-hmac-sha1-96");
    }
}
