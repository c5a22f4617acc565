//! Reads the shell's input in the character set of a Chinese locale, as `zkCli.sh` does.
//!
//! Under all other locales the input is UTF-8. Java would replace what is not ASCII if there is no locale.

use crate::types::Charset;

/// Returns the locale's character set if it is GBK or GB18030.
pub(super) fn chinese_charset() -> Option<Charset> {
    let charset = Charset::of_locale(|name| std::env::var(name).ok())?;
    matches!(charset, Charset::Gbk | Charset::Gb18030).then_some(charset)
}

/// Decodes a line or an argument. Returns `None` if it is malformed, because a znode would get another name.
pub(crate) fn decode_input(bytes: &[u8]) -> Option<String> {
    decode(bytes, chinese_charset())
}

fn decode(bytes: &[u8], locale: Option<Charset>) -> Option<String> {
    let utf8 = std::str::from_utf8(bytes).ok().map(str::to_owned);
    let Some(charset) = locale else { return utf8 };
    // Scripts are often saved as UTF-8 whatever the locale is. Text in GBK can look like UTF-8 by chance, but then
    // mostly like the two-byte characters of other alphabets.
    let is_chinese = |text: &String| text.chars().any(|c| c.len_utf8() > 2) || text.is_ascii();
    let local = || Some(charset.decode(bytes)).filter(|text| !text.contains(char::REPLACEMENT_CHARACTER));
    utf8.clone().filter(is_chinese).or_else(local).or(utf8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chinese_locale_accepts_its_own_character_set_and_utf8() {
        for text in ["create /北京", "create /小", "create /v 温度25°C", "ls /"] {
            assert_eq!(decode(&Charset::Gbk.encode(text), Some(Charset::Gbk)).as_deref(), Some(text));
            assert_eq!(decode(text.as_bytes(), Some(Charset::Gbk)).as_deref(), Some(text));
        }
        assert_eq!(decode(&Charset::Gbk.encode("/北京"), None), None);
        assert_eq!(decode(b"/\xff", Some(Charset::Gbk)), None);
    }
}
