//! The character sets in which a JVM converts text under the locales that sites use.
//!
//! ZooKeeper converts file names and `digest` passwords in the JVM's default character set. The conversions here
//! give Java's results, also for malformed input, because the results are stored in directory names and in ACLs.

use std::fmt;

/// A character set of Java.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Charset {
    #[default]
    Utf8,
    /// The default up to Java 17 in a service that has no locale.
    Ascii,
    Latin1,
    Gbk,
    Gb18030,
}

/// The ranges of two-byte codes to which Java's GBK assigns other characters than GB18030 does, each with the
/// character of its first code.
const JAVA_GBK: [(u16, u16, u32); 10] = [
    (0xa3a0, 0xa3a0, 0xe5e5),
    (0xa6d9, 0xa6df, 0xe78d),
    (0xa6ec, 0xa6ed, 0xe794),
    (0xa6f3, 0xa6f3, 0xe796),
    (0xa892, 0xa892, 0x2641),
    (0xa8bc, 0xa8bc, 0xe7c7),
    (0xa8bf, 0xa8bf, 0xe7c8),
    (0xa989, 0xa995, 0xe7e7),
    (0xfe50, 0xfe7e, 0xe815),
    (0xfe80, 0xfea0, 0xe844),
];

impl Charset {
    pub(crate) const ALL: [Charset; 5] =
        [Charset::Utf8, Charset::Ascii, Charset::Latin1, Charset::Gbk, Charset::Gb18030];

    /// Java's names for [`Charset::ALL`].
    pub(crate) const NAMES: [&str; 5] = ["UTF-8", "US-ASCII", "ISO-8859-1", "GBK", "GB18030"];

    /// Parses a name of Java or of the C library. GB2312 is treated as GBK, of which it is a subset.
    pub fn from_name(name: &str) -> Option<Charset> {
        let name: String = name.chars().filter(char::is_ascii_alphanumeric).collect();
        Some(match name.to_ascii_lowercase().as_str() {
            "utf8" => Charset::Utf8,
            "usascii" | "ascii" | "ansix341968" => Charset::Ascii,
            "iso88591" | "latin1" => Charset::Latin1,
            "gbk" | "cp936" | "gb2312" | "euccn" => Charset::Gbk,
            "gb18030" => Charset::Gb18030,
            _ => return None,
        })
    }

    /// Returns the character set of the locale that the environment selects, or `None` if it is another one.
    pub fn of_locale(variable: impl Fn(&str) -> Option<String>) -> Option<Charset> {
        let mut set = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().filter_map(variable);
        let locale = set.find(|value| !value.is_empty()).unwrap_or_default();
        let locale = locale.split('@').next().unwrap_or_default();
        match locale.split_once('.') {
            Some((_, name)) => Charset::from_name(name),
            None if matches!(locale, "" | "C" | "POSIX") => Some(Charset::Ascii),
            None if matches!(locale, "zh_CN" | "zh_SG") => Some(Charset::Gbk),
            None if locale.starts_with("en_") => Some(Charset::Latin1),
            None => None,
        }
    }

    /// Decodes like `new String(bytes, charset)`, which replaces malformed input with U+FFFD.
    pub fn decode(self, bytes: &[u8]) -> String {
        let ascii = |&byte: &u8| if byte.is_ascii() { char::from(byte) } else { char::REPLACEMENT_CHARACTER };
        match self {
            Charset::Utf8 => String::from_utf8_lossy(bytes).into_owned(),
            Charset::Ascii => bytes.iter().map(ascii).collect(),
            Charset::Latin1 => bytes.iter().copied().map(char::from).collect(),
            Charset::Gbk => decode_gbk(bytes),
            Charset::Gb18030 => encoding_rs::GB18030.decode_without_bom_handling(bytes).0.into_owned(),
        }
    }

    /// Encodes like `text.getBytes(charset)`, which writes `?` for a character that the set lacks.
    pub fn encode(self, text: &str) -> Vec<u8> {
        let up_to = |last: u8| text.chars().map(move |c| u8::try_from(c).ok().filter(|byte| *byte <= last));
        match self {
            Charset::Utf8 => text.as_bytes().to_vec(),
            Charset::Ascii => up_to(0x7f).map(|byte| byte.unwrap_or(b'?')).collect(),
            Charset::Latin1 => up_to(0xff).map(|byte| byte.unwrap_or(b'?')).collect(),
            Charset::Gbk => text.chars().flat_map(encode_gbk).collect(),
            Charset::Gb18030 => encoding_rs::GB18030.encode(text).0.into_owned(),
        }
    }
}

impl fmt::Display for Charset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Charset::NAMES[*self as usize])
    }
}

fn decode_gbk(mut bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    loop {
        let (character, rest) = match bytes {
            [] => return text,
            [byte @ 0..=0x7f, rest @ ..] => (Some(char::from(*byte)), rest),
            [lead @ 0x81..=0xfe, trail @ (0x40..=0x7e | 0x80..=0xfe), rest @ ..] => {
                (gbk_character([*lead, *trail]), rest)
            }
            // Java skips the second byte too if no character can begin with it.
            [0x81..=0xfe, 0xff, rest @ ..] | [_, rest @ ..] => (None, rest),
        };
        text.push(character.unwrap_or(char::REPLACEMENT_CHARACTER));
        bytes = rest;
    }
}

fn gbk_character(pair: [u8; 2]) -> Option<char> {
    let code = u16::from_be_bytes(pair);
    match JAVA_GBK.iter().find(|(first, last, _)| (first..=last).contains(&&code)) {
        Some((first, _, character)) => char::from_u32(character + u32::from(code - first)),
        None => encoding_rs::GBK.decode_without_bom_handling(&pair).0.chars().next(),
    }
}

fn encode_gbk(character: char) -> Vec<u8> {
    if character.is_ascii() {
        return vec![character as u8];
    }
    let listed = JAVA_GBK.iter().find_map(|&(first, last, start)| {
        let code = u32::from(character).checked_sub(start)? + u32::from(first);
        Some(u16::try_from(code).ok().filter(|code| *code <= last)?.to_be_bytes())
    });
    let standard =
        || <[u8; 2]>::try_from(&*encoding_rs::GB18030.encode(character.encode_utf8(&mut [0; 4])).0).ok();
    let pair = listed.or_else(standard).filter(|pair| gbk_character(*pair) == Some(character));
    pair.map_or_else(|| vec![b'?'], Vec::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_converted_as_java_converts_it() {
        let utf8 = "密码a".as_bytes();
        assert_eq!(Charset::Ascii.decode(utf8), "\u{fffd}".repeat(6) + "a");
        assert_eq!(Charset::Ascii.encode("密é码a"), b"???a");
        assert_eq!(Charset::Latin1.encode("密éa"), b"?\xe9a");
        assert_eq!(Charset::Gbk.decode(utf8), "瀵嗙爜a");
        assert_eq!(Charset::Gbk.decode("密:".as_bytes()), "瀵\u{fffd}:");
        assert_eq!(Charset::Gbk.decode(b"\x80A\xc80\xc8\xff\xa9\x89"), "\u{fffd}A\u{fffd}0\u{fffd}\u{e7e7}");
        assert_eq!(Charset::Gbk.encode("密é\u{fffd}å"), b"\xc3\xdc\xa8\xa6??");
    }

    #[test]
    fn every_character_of_gbk_is_encoded_as_it_was_read() {
        for lead in 0x81..=0xfe {
            for trail in (0x40..=0xfe).filter(|trail| *trail != 0x7f) {
                let text = Charset::Gbk.decode(&[lead, trail]);
                assert_eq!(Charset::Gbk.encode(&text), [lead, trail], "{text:?}");
            }
        }
    }

    #[test]
    fn the_locale_selects_the_character_set() {
        for (all, lang, expected) in [
            ("", "", Some(Charset::Ascii)),
            ("C", "zh_CN.UTF-8", Some(Charset::Ascii)),
            ("", "zh_CN.utf8", Some(Charset::Utf8)),
            ("", "zh_CN.GBK", Some(Charset::Gbk)),
            ("zh_CN.gb18030", "C", Some(Charset::Gb18030)),
            ("", "zh_TW.BIG5", None),
        ] {
            let variable = |name: &str| match name {
                "LC_ALL" => Some(all.to_owned()),
                "LANG" => Some(lang.to_owned()),
                _ => None,
            };
            assert_eq!(Charset::of_locale(variable), expected, "{all} {lang}");
        }
        assert!(
            Charset::ALL.iter().all(|charset| Charset::from_name(&charset.to_string()) == Some(*charset))
        );
    }
}
