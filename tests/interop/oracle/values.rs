//! Generates the paths, data, ACLs and identities that scripts use. The sets of values are kept small, so
//! that requests often refer to the same znodes.

use super::record::Record;
use crate::support::rng::Rng;

const NAMES: &[&str] = &["a", "b", "c", "d"];

/// Invalid paths that no client library would send, and valid paths that are close to being invalid.
const WEIRD: &[&[u8]] = &[
    b"",
    b"a",
    b"a/b",
    b"/a/",
    b"//",
    b"//a",
    b"/a//b",
    b"/.",
    b"/..",
    b"/a/.",
    b"/a/./b",
    b"/a/../b",
    b"/...",
    b"/a\0b",
    b"/\x01",
    b"/\x1f",
    b"/\x7f",
    b"/a b",
    b"/\xc2\x80",                  // U+0080
    b"/\xc2\x9f",                  // U+009F
    b"/\xc2\xa0",                  // U+00A0
    b"/\xc3\xa9",                  // U+00E9
    b"/\xed\x9f\xbf",              // U+D7FF
    b"/\xee\x80\x80",              // U+E000
    b"/\xef\xa3\xbf",              // U+F8FF
    b"/\xef\xa4\x80",              // U+F900
    b"/\xef\xbf\xaf",              // U+FFEF
    b"/\xef\xbf\xb0",              // U+FFF0
    b"/\xef\xbf\xbd",              // U+FFFD
    b"/\xf0\x9f\x98\x80",          // Outside the Basic Multilingual Plane
    b"/\xff\xfe",                  // Invalid UTF-8
    b"/a/\xc3",                    // Truncated UTF-8
    b"/a\xed\xa0\xbd\xed\xb8\x80", // A surrogate pair, as Java clients encode it
];

const SYSTEM: &[&[u8]] = &[
    b"/",
    b"/zookeeper",
    b"/zookeeper/quota",
    b"/zookeeper/config",
    b"/zookeeper/quota/a",
    b"/zookeeper/quota/a/zookeeper_limits",
    b"/zookeeper/quota/a/zookeeper_stats",
    b"/zookeeper/a",
];

/// The generator's estimate of which znodes exist and which are watched at the current point of a script.
#[derive(Clone, Debug, Default)]
pub struct TreeModel {
    /// Paths that create requests have used and whose parents probably exist.
    made: Vec<Vec<u8>>,
    /// Paths that probably have a watch.
    watched: Vec<Vec<u8>>,
}

/// The maximum number of created paths to remember.
const REMEMBERED: usize = 14;

impl TreeModel {
    /// Returns a random path, usually one that is likely to exist.
    pub fn path(&self, rng: &mut Rng) -> Vec<u8> {
        match rng.below(100) {
            0..=64 if !self.made.is_empty() => rng.pick(&self.made).clone(),
            0..=88 => fresh_path(rng),
            89..=93 => rng.pick(SYSTEM).to_vec(),
            94..=96 => {
                let suffix = format!("/a/{}{:010}", rng.pick(NAMES), rng.below(6));
                suffix.into_bytes()
            }
            _ => rng.pick(WEIRD).to_vec(),
        }
    }

    /// Returns a random path, usually one that is likely to have a watch.
    pub fn watched_path(&self, rng: &mut Rng) -> Vec<u8> {
        if !self.watched.is_empty() && rng.chance(70) {
            return rng.pick(&self.watched).clone();
        }
        self.path(rng)
    }

    /// Remembers that a path was watched.
    pub fn watch(&mut self, path: &[u8]) {
        self.watched.push(path.to_vec());
        if self.watched.len() > 6 {
            self.watched.remove(0);
        }
    }

    /// Forgets a path that was probably deleted.
    pub fn forget(&mut self, path: &[u8]) {
        self.made.retain(|p| p != path);
    }

    /// Returns a path for a create request, often a child of an existing znode.
    pub fn new_path(&mut self, rng: &mut Rng) -> Vec<u8> {
        let path = match rng.below(100) {
            0..=49 if !self.made.is_empty() => {
                let mut path = rng.pick(&self.made).clone();
                path.push(b'/');
                path.extend_from_slice(rng.pick(NAMES).as_bytes());
                path
            }
            0..=79 => fresh_path(rng),
            80..=84 => [fresh_path(rng), b"/".to_vec()].concat(),
            _ => self.path(rng),
        };
        let plain = path.iter().all(|b| *b == b'/' || b.is_ascii_lowercase()) && !path.ends_with(b"/");
        if plain && path.len() < 40 && path.starts_with(b"/") && self.has_parent(&path) {
            self.forget(&path);
            self.made.push(path.clone());
            if self.made.len() > REMEMBERED {
                self.made.remove(0);
            }
        }
        path
    }

    fn has_parent(&self, path: &[u8]) -> bool {
        match path.iter().rposition(|b| *b == b'/') {
            Some(0) => true,
            Some(cut) => self.made.iter().any(|p| p == &path[..cut]),
            None => false,
        }
    }
}

fn fresh_path(rng: &mut Rng) -> Vec<u8> {
    let depth = rng.weighted(&[(40, 1), (35, 2), (20, 3), (5, 5)]);
    let mut path = Vec::new();
    for _ in 0..depth {
        path.push(b'/');
        path.extend_from_slice(rng.pick(NAMES).as_bytes());
    }
    path
}

/// Returns random znode data, which may be null, empty, short or long.
pub fn data(rng: &mut Rng) -> Option<Vec<u8>> {
    match rng.below(100) {
        0..=9 => None,
        10..=19 => Some(Vec::new()),
        20..=97 => Some(format!("v{}", rng.below(1000)).into_bytes()),
        98 => Some(vec![b'x'; rng.below(3000)]),
        _ => Some(vec![b'y'; 40_000 + rng.below(60_000)]),
    }
}

/// Returns random contents for a quota's `zookeeper_limits` znode.
pub fn limits(rng: &mut Rng) -> Vec<u8> {
    let mut limit = |scale: usize| if rng.chance(40) { -1 } else { rng.below(scale) as i64 };
    let count = limit(6);
    let bytes = limit(40);
    let hard_bytes = limit(60);
    let hard_count = limit(8);
    match rng.below(4) {
        0 => format!("count={count},bytes={bytes}"),
        1 => format!("count={count},bytes={bytes}=;byteHardLimit={hard_bytes}"),
        _ => format!("count={count},bytes={bytes}=;byteHardLimit={hard_bytes};countHardLimit={hard_count}"),
    }
    .into_bytes()
}

/// Returns an expected version for a request. It is usually -1 (any version), and otherwise often a small
/// number that may match.
pub fn version(rng: &mut Rng) -> i32 {
    rng.weighted(&[(60, -1), (15, 0), (10, 1), (6, 2), (3, 3), (2, 7), (2, -2), (1, i32::MIN), (1, i32::MAX)])
}

/// The credentials that scripts authenticate with, as `user:password`.
pub const USERS: &[&str] = &["u1:p1", "u2:p2", "u3:p:with:colons"];

/// Converts `user:password` to the id that a digest ACL uses, which is `user:base64(sha1(user:password))`.
pub fn digest(user: &str) -> String {
    use base64::Engine as _;
    use sha1::Digest as _;
    let hash = sha1::Sha1::digest(user.as_bytes());
    let name = user.split(':').next().unwrap_or_default();
    format!("{name}:{}", base64::engine::general_purpose::STANDARD.encode(hash))
}

/// Schemes and ids that are expected to be rejected in an ACL.
const REFUSED: &[(&str, &str)] = &[
    ("world", "everyone"),
    ("nonsense", "x"),
    ("digest", "nocolon"),
    ("digest", "a:b:c"),
    ("digest", "a:"),
    ("digest", ":b"),
    ("ip", "not-an-address"),
    ("ip", "1.2.3.4/99"),
    ("ip", "1.2.3"),
    ("ip", "::1"),
    ("ip", "1.2.3.4/"),
    ("", ""),
    ("sasl", "user"),
    ("x509", "CN=x"),
    ("ensemble", "x"),
];

/// Returns a random ACL entry as permissions, scheme and id.
fn entry(rng: &mut Rng) -> (i32, String, String) {
    let perms = rng.weighted(&[
        (40, 31),
        (15, 1),
        (8, 3),
        (8, 15),
        (6, 16),
        (5, 4),
        (5, 8),
        (5, 2),
        (3, 0),
        (2, 63),
        (1, -1),
    ]);
    let user = *rng.pick(USERS);
    let valid = rng.chance(93);
    let (scheme, id) = if valid {
        let own = digest(user);
        let (scheme, id) = rng.weighted(&[
            (40, ("world", "anyone")),
            (15, ("auth", "")),
            (20, ("digest", own.as_str())),
            (4, ("digest", "u1:wrong")),
            (8, ("ip", "127.0.0.1")),
            (3, ("ip", "127.0.0.0/8")),
            (3, ("ip", "10.1.2.3")),
            (2, ("auth", "ignored")),
            (2, ("super", "")),
        ]);
        (scheme, id.to_owned())
    } else {
        let (scheme, id) = *rng.pick(REFUSED);
        (scheme, id.to_owned())
    };
    (perms, scheme.to_owned(), id)
}

/// Returns a random ACL. If `some` is set, the list is never null.
pub fn acl(rng: &mut Rng, some: bool) -> Record {
    let none = if some { 0 } else { 3 };
    let count = rng.weighted(&[(none, -1), (3, 0), (70, 1), (16, 2), (8, 3)]);
    let mut record = Record::default().int(count);
    let mut last: Option<(i32, String, String)> = None;
    for _ in 0..count.max(0) {
        let entry = match last.take() {
            Some(same) if rng.chance(20) => same,
            _ if rng.chance(55) => (31, "world".to_owned(), "anyone".to_owned()),
            _ => entry(rng),
        };
        record = record.int(entry.0);
        record = record.string(Some(entry.1.as_bytes()));
        record = record.string(Some(entry.2.as_bytes()));
        last = Some(entry);
    }
    record
}
