//! Sets of characters, including Java's predefined classes and the names that `\p{...}` accepts.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use regex::{Regex, RegexBuilder};

use crate::limits::NAME_PATTERN_BYTES;

/// The letters that match regardless of their case.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum CaseFolding {
    None,
    Ascii,
    Unicode,
}

impl CaseFolding {
    /// Returns the upper-case and the lower-case form of `c`, or `c` itself if its case matters.
    pub(super) fn variants(self, c: char) -> [char; 2] {
        match self {
            CaseFolding::None => [c, c],
            CaseFolding::Ascii => [c.to_ascii_uppercase(), c.to_ascii_lowercase()],
            CaseFolding::Unicode => {
                // A letter whose upper case has several characters, such as `ß`, stays as it is.
                let upper = c.to_uppercase().next().filter(|_| c.to_uppercase().len() == 1).unwrap_or(c);
                [upper, upper.to_lowercase().next().unwrap_or(upper)]
            }
        }
    }
}

#[derive(Clone, Debug)]
pub(super) enum CharSet {
    Any,
    Range(char, char, CaseFolding),
    /// A class that needs Unicode tables.
    Unicode(Arc<Regex>),
    Union(Vec<CharSet>),
    Intersection(Vec<CharSet>),
    Complement(Box<CharSet>),
}

/// Each POSIX class with the bounds of its ASCII ranges, and with its meaning under the flag `U`.
const POSIX: [(&str, &str, &str); 13] = [
    ("Lower", "az", r"\p{Lowercase}"),
    ("Upper", "AZ", r"\p{Uppercase}"),
    ("ASCII", "\0\x7f", r"\x00-\x7f"),
    ("Alpha", "azAZ", r"\p{Alphabetic}"),
    ("Digit", "09", r"\d"),
    ("Alnum", "azAZ09", r"\p{Alphabetic}\d"),
    ("Punct", "!/:@[`{~", r"\pP"),
    ("Graph", "!~", r"^\pZ\p{Cc}\p{Cn}"),
    ("Print", " ~", r"^\p{Zl}\p{Zp}\p{Cc}\p{Cn}"),
    ("Blank", "  \t\t", r"\p{Zs}\t"),
    ("Cntrl", "\0\x1f\x7f\x7f", r"\p{Cc}"),
    ("XDigit", "09afAF", r"\d\p{Hex_Digit}"),
    ("Space", "  \t\r", r"\s"),
];

/// The property names that only Java has.
const JAVA_PROPERTIES: [(&str, &str); 22] = [
    ("all", r"\p{Any}"),
    ("L1", r"\x00-\xff"),
    ("LD", r"\pL\d"),
    ("Word", r"\w"),
    ("Titlecase", r"\p{Lt}"),
    ("HexDigit", r"\d\p{Hex_Digit}"),
    ("Hex_Digit", r"\d\p{Hex_Digit}"),
    ("javaLowerCase", r"\p{Lowercase}"),
    ("javaUpperCase", r"\p{Uppercase}"),
    ("javaTitleCase", r"\p{Lt}"),
    ("javaAlphabetic", r"\p{Alphabetic}"),
    ("javaIdeographic", r"\p{Ideographic}"),
    ("javaDigit", r"\d"),
    ("javaDefined", r"\P{Cn}"),
    ("javaLetter", r"\pL"),
    ("javaLetterOrDigit", r"\pL\d"),
    ("javaJavaIdentifierStart", r"\pL\p{Nl}\p{gc=Sc}\p{Pc}"),
    ("javaJavaIdentifierPart", r"\pL\p{Nl}\p{gc=Sc}\p{Pc}\d\p{Mc}\p{Mn}\p{gc=Cf}"),
    ("javaSpaceChar", r"\pZ"),
    ("javaWhitespace", r"\pZ--\xa0\u2007\u202f"),
    ("javaISOControl", r"\p{Cc}"),
    ("javaMirrored", r"\p{Bidi_Mirrored}"),
];

impl CharSet {
    pub(super) fn contains(&self, c: char) -> bool {
        match self {
            CharSet::Any => true,
            CharSet::Range(low, high, folding) => {
                let range = *low..=*high;
                range.contains(&c) || folding.variants(c).iter().any(|variant| range.contains(variant))
            }
            CharSet::Unicode(class) => class.is_match(c.encode_utf8(&mut [0; 4])),
            CharSet::Union(sets) => sets.iter().any(|set| set.contains(c)),
            CharSet::Intersection(sets) => sets.iter().all(|set| set.contains(c)),
            CharSet::Complement(set) => !set.contains(c),
        }
    }

    /// Returns the character if the set was written as a single one, such as `\.` or `[.]`.
    pub(super) fn literal(&self) -> Option<char> {
        match self {
            CharSet::Range(low, high, _) if low == high => Some(*low),
            CharSet::Union(sets) | CharSet::Intersection(sets) if sets.len() == 1 => sets.first()?.literal(),
            _ => None,
        }
    }

    pub(super) fn complement_if(self, negate: bool) -> CharSet {
        if negate { CharSet::Complement(Box::new(self)) } else { self }
    }

    /// Returns the class that a backslash followed by `letter` stands for. `unicode` is the flag `U`.
    pub(super) fn predefined(letter: char, unicode: bool) -> Option<CharSet> {
        let set = match letter.to_ascii_lowercase() {
            class @ ('d' | 's' | 'w') if unicode => unicode_class(&format!(r"\{class}"))?,
            'd' => ranges("09", CaseFolding::None),
            's' => ranges("  \t\r", CaseFolding::None),
            'w' => ranges("azAZ09__", CaseFolding::None),
            'h' => unicode_class(r"\p{Zs}\t\u180e")?,
            'v' => ranges("\n\r\u{85}\u{85}\u{2028}\u{2029}", CaseFolding::None),
            _ => return None,
        };
        Some(set.complement_if(letter.is_ascii_uppercase()))
    }

    /// Returns the class `\p{name}`, or `None` if the name is not known. `unicode` is the flag `U`.
    pub(super) fn property(name: &str, unicode: bool, ignore_case: bool) -> Option<CharSet> {
        if !name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '=')) {
            return None;
        }
        let bare = name.strip_prefix("Is").unwrap_or(name);
        let posix = POSIX.iter().find(|(known, ..)| known.eq_ignore_ascii_case(bare));
        let java = JAVA_PROPERTIES.iter().find(|(known, _)| known.eq_ignore_ascii_case(bare));
        let class = match (posix, java) {
            (Some((_, bounds, _)), _) if bare == name && !unicode => {
                return Some(ranges(
                    bounds,
                    if ignore_case { CaseFolding::Ascii } else { CaseFolding::None },
                ));
            }
            (Some((_, _, class)), _) | (_, Some((_, class))) => (*class).to_owned(),
            (None, None) => format!(r"\p{{{bare}}}"),
        };
        // If case is ignored, a class of the letters of one case stands for those of every case.
        let class_name = class.trim_end_matches('}').rsplit(['{', '=']).next().unwrap_or_default();
        match class_name.to_ascii_lowercase().as_str() {
            "ll" | "lu" | "lt" if ignore_case => unicode_class(r"\p{Cased_Letter}"),
            "lowercase" | "uppercase" if ignore_case => unicode_class(r"\p{Cased}"),
            _ => unicode_class(&class),
        }
    }
}

/// Builds a set from the first and the last character of each of its ranges.
fn ranges(bounds: &str, folding: CaseFolding) -> CharSet {
    let pairs = bounds.chars().step_by(2).zip(bounds.chars().skip(1).step_by(2));
    CharSet::Union(pairs.map(|(low, high)| CharSet::Range(low, high, folding)).collect())
}

/// Builds a set from the contents of a class in the syntax of the `regex` crate.
fn unicode_class(class: &str) -> Option<CharSet> {
    // A compiled class takes up to 60 kB, so all of its occurrences share one.
    static IN_USE: Mutex<BTreeMap<String, Weak<Regex>>> = Mutex::new(BTreeMap::new());
    let mut in_use = IN_USE.lock();
    if let Some(compiled) = in_use.get(class).and_then(Weak::upgrade) {
        return Some(CharSet::Unicode(compiled));
    }
    let compiled =
        Arc::new(RegexBuilder::new(&format!("[{class}]")).size_limit(NAME_PATTERN_BYTES).build().ok()?);
    in_use.retain(|_, other| other.strong_count() > 0);
    in_use.insert(class.to_owned(), Arc::downgrade(&compiled));
    Some(CharSet::Unicode(compiled))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_occurrences_of_a_class_share_its_tables() {
        let both = [(); 2].map(|()| CharSet::property("L", false, false));
        assert!(matches!(&both, [Some(CharSet::Unicode(a)), Some(CharSet::Unicode(b))] if Arc::ptr_eq(a, b)));
    }
}
