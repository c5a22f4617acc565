//! The four-letter words and their whitelist, modeled on ZooKeeper's `FourLetterCommands`.
//!
//! # Invariants
//!
//! * `srvr` is always allowed, because ZooKeeper's start script (`zkServer.sh`) uses it. So is `hlth`, which
//!   `oxkeeper status` needs to tell a serving member from a healthy one.

use crate::auth::rules::WordRule;
use crate::config::settings::FourLw;

macro_rules! words {
    ($($word:ident $name:literal $bytes:literal $is:literal,)*) => {
        /// A four-letter word: a command that a client sends as the first four bytes of a connection.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Word {
            $(#[doc = $is] $word,)*
        }

        impl Word {
            /// All four-letter words.
            pub const ALL: &[Word] = &[$(Word::$word,)*];

            /// Parses the first four bytes of a connection. Returns `None` if they are not a known word, in
            /// which case they are the length of the first frame.
            pub fn parse(first: [u8; 4]) -> Option<Word> {
                match &first {
                    $($bytes => Some(Word::$word),)*
                    _ => None,
                }
            }

            /// Returns the word's name as it is written in `4lw.commands.whitelist`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Word::$word => $name,)*
                }
            }
        }
    };
}

// Columns: variant, name in the whitelist, bytes on the wire, description.
words! {
    Ruok "ruok" b"ruok" "Checks that the process is running.",
    Isro "isro" b"isro" "Prints whether the server is in read-only mode.",
    Gtmk "gtmk" b"gtmk" "Prints the trace mask.",
    Stmk "stmk" b"stmk" "Sets the trace mask to the eight bytes that follow.",
    Conf "conf" b"conf" "Prints the server's configuration.",
    Cons "cons" b"cons" "Lists the client connections with their session details.",
    Crst "crst" b"crst" "Resets the statistics of the connections.",
    Srst "srst" b"srst" "Resets the server's statistics.",
    Dirs "dirs" b"dirs" "Prints the sizes of the data directories.",
    Dump "dump" b"dump" "Lists the sessions, ephemeral znodes and connections.",
    Envi "envi" b"envi" "Prints the environment of the process.",
    Stat "stat" b"stat" "Prints the server's statistics and a brief list of connections.",
    Srvr "srvr" b"srvr" "Prints the server's statistics.",
    Wchs "wchs" b"wchs" "Prints the number of data watches.",
    Wchc "wchc" b"wchc" "Lists the data watches by session.",
    Wchp "wchp" b"wchp" "Lists the data watches by path.",
    Hash "hash" b"hash" "Prints the recent tree digests.",
    Mntr "mntr" b"mntr" "Prints the metrics.",
    Hlth "hlth" b"hlth" "Lists the kinds of problems that the server has. ZooKeeper does not have this word.",
    TelnetClose "telnet close" b"\xff\xf4\xff\xfd" "The bytes that telnet sends when it closes. The response is empty.",
}

impl Word {
    /// Returns the length of the argument that follows the word, in bytes.
    pub fn argument_len(self) -> usize {
        if self == Word::Stmk { 8 } else { 0 }
    }

    /// Returns whether the word is available only while the server is serving requests.
    pub(crate) fn needs_serving(self) -> bool {
        !matches!(
            self,
            Word::Ruok | Word::Gtmk | Word::Stmk | Word::Envi | Word::Isro | Word::Hlth | Word::TelnetClose
        )
    }

    /// Returns the access rule for this word.
    pub(crate) const fn rule(self) -> WordRule {
        match self {
            Word::Srvr | Word::Hlth => WordRule::Everybody,
            Word::Cons | Word::Dump | Word::Stat | Word::Wchc | Word::Wchp => WordRule::ListedAndLimited,
            Word::Ruok
            | Word::Isro
            | Word::Gtmk
            | Word::Stmk
            | Word::Conf
            | Word::Crst
            | Word::Srst
            | Word::Dirs
            | Word::Envi
            | Word::Wchs
            | Word::Hash
            | Word::Mntr
            | Word::TelnetClose => WordRule::Listed,
        }
    }

    /// Returns whether the word is subject to the rate and concurrency limits.
    pub(crate) fn is_expensive(self) -> bool {
        self.rule() == WordRule::ListedAndLimited
    }
}

/// The set of allowed four-letter words (`4lw.commands.whitelist`), with one bit per word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Whitelist(u32);

impl Whitelist {
    /// Builds the whitelist from the configuration.
    ///
    /// `srvr` and `hlth` are always included. `isro` is also included if `read_only_mode` (`readonlymode.enabled`) is
    /// set, because clients in read-only mode use it to find a server that accepts writes.
    pub fn new(setting: &FourLw, read_only_mode: bool) -> Self {
        let allowed = |word: &Word| {
            setting.allows(word.name())
                || word.rule() == WordRule::Everybody
                || (read_only_mode && *word == Word::Isro)
        };
        let bits = Word::ALL.iter().copied().filter(allowed);
        Self(bits.fold(0, |bits, word| bits | 1 << word as u32))
    }

    /// Returns the underlying bits, so that the whitelist can be stored in an atomic and replaced at run
    /// time.
    pub(super) fn bits(self) -> u32 {
        self.0
    }

    /// Rebuilds a whitelist from the result of [`Whitelist::bits`].
    pub(super) fn from_bits(bits: u32) -> Self {
        Self(bits)
    }

    /// Returns whether `word` is in the whitelist.
    pub fn allows(self, word: Word) -> bool {
        self.0 & (1 << word as u32) != 0
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::config::settings::FOUR_LETTER_WORDS;

    fn allowed(setting: &FourLw, read_only_mode: bool) -> Vec<&'static str> {
        let list = Whitelist::new(setting, read_only_mode);
        let words = Word::ALL.iter().filter(|w| list.allows(**w));
        words.map(|w| w.name()).collect()
    }

    #[test]
    fn four_bytes_are_a_word_or_a_length() {
        for word in Word::ALL.iter().filter(|w| **w != Word::TelnetClose) {
            let bytes: [u8; 4] = word.name().as_bytes().try_into().expect("four letters");
            assert_eq!(Word::parse(bytes), Some(*word));
        }
        assert_eq!(Word::parse([0xff, 0xf4, 0xff, 0xfd]), Some(Word::TelnetClose));
        for other in [*b"lead", *b"RUOK", *b"kill", [0, 0, 0, 45], [255; 4]] {
            assert_eq!(Word::parse(other), None);
        }
    }

    #[test]
    fn the_configuration_knows_every_word() {
        assert!(Word::ALL.iter().map(|word| word.name()).eq(FOUR_LETTER_WORDS));
    }

    #[test]
    fn the_whitelist_always_has_srvr_and_isro_in_read_only_mode() {
        assert_eq!(allowed(&FourLw::default(), false), ["srvr", "hlth"]);
        assert_eq!(allowed(&FourLw::default(), true), ["isro", "srvr", "hlth"]);
        let some = BTreeSet::from(["ruok".to_owned(), "nope".to_owned()]);
        assert_eq!(allowed(&FourLw::Only(some), false), ["ruok", "srvr", "hlth"]);
        assert_eq!(allowed(&FourLw::All, false).len(), Word::ALL.len());
    }
}
