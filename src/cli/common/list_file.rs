//! Reads a list that an operator has written or exported, with one entry on each line.
//!
//! Blank lines and lines that start with `#` are ignored. An entry in double quotes is a JSON string. The text is UTF-8,
//! or UTF-16 with a byte order mark, as Windows saves it. Comments may be in any encoding that is based on ASCII.

use std::fmt::Display;
use std::path::Path;

use crate::common::error::CommandError;
use crate::common::input::read_file;
use crate::types::text_file::TextFile;

/// Maximum size of a list, in bytes. It has room for a plan with ten million paths.
const LIST_BYTES: u64 = 1 << 30;

/// An entry of a list.
#[derive(Clone, Copy)]
pub(crate) enum ListEntry<'a> {
    /// A line without the white space around it.
    Plain(&'a str),
    /// The value of a JSON string.
    Quoted(&'a str),
}

impl<'a> ListEntry<'a> {
    pub(crate) fn text(self) -> &'a str {
        let (ListEntry::Plain(text) | ListEntry::Quoted(text)) = self;
        text
    }
}

/// Passes each entry to `add`, whose error is reported with the file and the number of the line.
pub(crate) fn read_list<E: Display>(
    file: &Path,
    mut add: impl FnMut(ListEntry<'_>) -> Result<(), E>,
) -> Result<(), CommandError> {
    let bytes = read_file(file, LIST_BYTES).map_err(|e| CommandError::named_file("cannot read", file, &e))?;
    let text = TextFile::new(&bytes).lossy();
    for (number, line) in (1_u64..).zip(text.lines().flat_map(|line| line.split('\r'))) {
        let refuse =
            |why: &dyn Display| CommandError::Usage(format!("{}: line {number}: {why}", file.display()));
        // Lists that were concatenated have their byte order marks in the middle.
        let line = line.trim_start_matches('\u{feff}').trim();
        // UTF-16 without a byte order mark has a NUL in each ASCII character.
        if line.contains('\0') || (line.contains(char::REPLACEMENT_CHARACTER) && !line.starts_with('#')) {
            return Err(refuse(&"this is not UTF-8 text; save the list as UTF-8"));
        }
        if line.starts_with('"') {
            let value: String = serde_json::from_str(line).map_err(|_| {
                refuse(&"this is not a valid JSON string; close the quotes, and put one name on each line")
            })?;
            add(ListEntry::Quoted(&value)).map_err(|why| refuse(&why))?;
        } else if !line.is_empty() && !line.starts_with('#') {
            add(ListEntry::Plain(line)).map_err(|why| refuse(&why))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(bytes: &[u8]) -> Result<Vec<String>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        let mut all = Vec::new();
        let add = |entry: ListEntry<'_>| {
            all.push(entry.text().to_owned());
            Ok::<(), &str>(())
        };
        read_list(file.path(), add).map_err(|error| error.to_string())?;
        Ok(all)
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_list_is_read_as_editors_save_it() {
        let text = "\u{feff}# 用户\r\n a\t\r\n\r\n\"b \"\r张三";
        let gbk_comment = [b"# \xd3\xc3\xbb\xa7\n", "a\n\"b \"\n张三\n".as_bytes()].concat();
        for bytes in [text.into(), utf16(text, u16::to_le_bytes), utf16(text, u16::to_be_bytes), gbk_comment]
        {
            assert_eq!(entries(&bytes).unwrap(), ["a", "b ", "张三"]);
        }
    }

    #[test]
    fn an_entry_that_cannot_be_decoded_is_named_by_its_line() {
        for (bytes, expected) in [
            (b"a\n\xd5\xc5\xc8\xfd\n".to_vec(), "line 2: this is not UTF-8"),
            (utf16("# a\nb", u16::to_le_bytes), "line 1: this is not UTF-8"),
            (b"a\r\n\"b\",\"c\"".to_vec(), "line 2: this is not a valid JSON string"),
        ] {
            let error = entries(&bytes).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
