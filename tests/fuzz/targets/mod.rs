//! The fuzz targets, one for each decoder. The fuzzer calls them, and CI replays the corpus through
//! them.
//!
//! A target must not panic on any input. Where an encoder exists, a decoded value must also keep its meaning
//! when it is encoded and decoded again.

mod disk;
mod logins;
mod peers;
mod texts;
mod tls;
mod web;
mod wire;

/// A decoder under test.
#[allow(dead_code)] // the fuzzer uses only `name` and `check`
pub struct Target {
    /// The name of the target and of its corpus directory.
    pub name: &'static str,
    /// Decodes the input, drops the result, and returns whether the input was accepted. Memory use is
    /// measured on this function.
    pub decode: fn(&[u8]) -> bool,
    /// Decodes the input and asserts the properties that the result must have.
    pub check: fn(&[u8]),
    /// Bytes of memory allowed per input byte, for a rejected and for an accepted input.
    pub factors: (usize, usize),
    /// Bytes of memory allowed regardless of the input size.
    pub reserve: usize,
}

/// The default for `Target::reserve`.
const RESERVE: usize = 64 << 10;

/// The reserve for targets that read files through a few fixed-size buffers.
const BUFFERS: usize = 3 * oxkeeper_core::limits::STORAGE_READ_BUFFER;

/// The reserve for compiling the regular expressions of a few name rules.
const PATTERNS: usize = 32 * oxkeeper_core::limits::NAME_PATTERN_BYTES;

macro_rules! targets {
    ($($module:ident :: $name:ident $refused:literal $taken:literal $reserve:expr;)*) => {
        /// Every target.
        pub const TARGETS: &[Target] = &[$(Target {
            name: stringify!($name),
            decode: $module::$name::decode,
            check: $module::$name::check,
            factors: ($refused, $taken),
            reserve: $reserve,
        },)*];
    };
}

// The columns are the target, its memory factors for rejected and for accepted inputs, and its reserve. A
// rejected frame of the client protocol may use no more memory than its own size. Configuration texts and
// files have larger factors, because they come from the operator and are limited in size.
targets! {
    wire::connect 1 1 RESERVE;
    wire::frames 1 1 RESERVE;
    wire::request 1 16 RESERVE;
    wire::reply 1 16 RESERVE;
    wire::results 1 16 RESERVE;
    wire::txn 1 16 RESERVE;
    texts::names 4 4 RESERVE;
    texts::principals 8 8 RESERVE;
    texts::rules 64 64 PATTERNS;
    texts::words 8 8 RESERVE;
    texts::servers 16 16 RESERVE;
    texts::members 16 16 RESERVE;
    texts::command 16 16 RESERVE;
    texts::properties 16 16 RESERVE;
    texts::flags 32 32 RESERVE;
    texts::jaas 32 32 RESERVE;
    texts::config 32 32 RESERVE;
    logins::aprequest 4 8 RESERVE;
    logins::keytab 16 16 RESERVE;
    logins::kdcanswer 4 8 RESERVE;
    logins::digest 16 16 RESERVE;
    logins::authpacket 1 1 RESERVE;
    peers::packet 1 16 RESERVE;
    peers::payload 2 4 RESERVE;
    peers::notification 4 4 RESERVE;
    peers::initial 4 32 RESERVE;
    peers::configtext 32 32 RESERVE;
    tls::subject 4 8 RESERVE;
    tls::jks 8 8 RESERVE;
    tls::pkcs12 8 8 RESERVE;
    tls::pem 8 8 RESERVE;
    disk::log 4 8 RESERVE;
    disk::snapshot 8 8 BUFFERS;
    disk::epochs 4 4 RESERVE;
    disk::marks 8 8 RESERVE;
    disk::datadir 16 64 BUFFERS;
    disk::archive 16 32 BUFFERS;
    web::http 16 32 RESERVE;
}
