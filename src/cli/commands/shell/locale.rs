//! Reads the shell's input in the character set of a Chinese locale, as `zkCli.sh` does.
//!
//! Under all other locales the input is UTF-8. Java would replace what is not ASCII if there is no locale.

use std::ffi::OsString;

use super::startup::ShellOptions;
use crate::ensemble::connection::TlsArgs;
use crate::types::Charset;

/// The options whose value is a file's name, apart from those for TLS.
const FILE_OPTIONS: [&str; 6] =
    ["--config", "--auth-file", "-client-configuration", "--keytab", "--ccache", "--password-file"];

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "an argument is not valid {0}, so nothing was run; convert it, or set LC_ALL to a locale with its character set"
)]
pub(crate) struct MalformedArgument(Charset);

/// Returns the locale's character set if it is GBK or GB18030.
pub(super) fn chinese_charset() -> Option<Charset> {
    let charset = Charset::of_locale(|name| std::env::var(name).ok())?;
    matches!(charset, Charset::Gbk | Charset::Gb18030).then_some(charset)
}

/// Decodes a line. Returns `None` if it is malformed, because a znode would get another name.
pub(super) fn decode_input(bytes: &[u8]) -> Option<String> {
    decode(bytes, chinese_charset())
}

/// Converts the arguments that follow `shell` to UTF-8.
pub(crate) fn convert_arguments(words: &mut [OsString]) -> Result<(), MalformedArgument> {
    chinese_charset().map_or(Ok(()), |charset| convert(words, charset))
}

fn convert(words: &mut [OsString], charset: Charset) -> Result<(), MalformedArgument> {
    let texts: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let options = texts.len() - ShellOptions::parse(&texts).0.command.map_or(0, |command| command.len());
    let takes_file = |option: &str| FILE_OPTIONS.contains(&option) || TlsArgs::FILES.contains(&option);
    for (at, word) in words.iter_mut().enumerate() {
        // The kernel compares file names byte by byte, so converting one would name another file. Properties name files too.
        let is_file = at < options && (texts[at].starts_with("-D") || (at > 0 && takes_file(&texts[at - 1])));
        if !is_file {
            *word = decode(word.as_encoded_bytes(), Some(charset)).ok_or(MalformedArgument(charset))?.into();
        }
    }
    Ok(())
}

fn decode(bytes: &[u8], locale: Option<Charset>) -> Option<String> {
    match locale {
        Some(charset) => {
            Some(charset.decode(bytes)).filter(|text| !text.contains(char::REPLACEMENT_CHARACTER))
        }
        None => str::from_utf8(bytes).ok().map(str::to_owned),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_locale_decides_how_bytes_are_read() {
        for text in ["create /北京", "create /小", "create /v 温度25°C", "ls /"] {
            assert_eq!(decode(&Charset::Gbk.encode(text), Some(Charset::Gbk)).as_deref(), Some(text));
            assert_eq!(decode(text.as_bytes(), None).as_deref(), Some(text));
        }
        for line in ["create /café 北京", "get /café"] {
            assert!(decode(line.as_bytes(), Some(Charset::Gbk)).unwrap().contains("/caf茅"), "{line}");
        }
        assert_eq!(decode(&Charset::Gbk.encode("/北京"), None), None);
        assert_eq!(decode("/表".as_bytes(), Some(Charset::Gbk)), None);
    }

    #[test]
    fn arguments_are_converted_or_refused_but_file_names_stay() {
        let mut words =
            ["--config", "/表", "-Da=/表", "-server", "h/café", "set", "--config", "é"].map(OsString::from);
        convert(&mut words, Charset::Gbk).unwrap();
        assert_eq!(words, ["--config", "/表", "-Da=/表", "-server", "h/caf茅", "set", "--config", "茅"]);
        let mut words = ["deleteall", "/表"].map(OsString::from);
        assert_eq!(convert(&mut words, Charset::Gbk), Err(MalformedArgument(Charset::Gbk)));
    }
}
