//! Parses the recordings in `tests/data/wire`. Each frame has one human-readable line, followed by its bytes
//! in hex.
//!
//! A file that cannot be parsed completely fails the test, so no frame is skipped silently.

use std::fs;
use std::path::{Path, PathBuf};

/// One recorded frame.
pub struct Frame {
    /// The file and line of the frame, for failure messages.
    pub location: String,
    /// The number of the frame's connection within the recording.
    pub connection: u32,
    /// Whether the client sent the frame.
    pub from_client: bool,
    /// The type of the frame: the name of an operation, `connect`, `connected`, `notification` or `unknown`.
    /// The pseudo-frame `closed` has no bytes and marks where the server closed the connection.
    pub name: String,
    /// The fields as decoded by the recorder's dissector.
    pub fields: String,
    /// The number of extra bytes after the record, which a server ignores.
    pub trailing: usize,
    /// The bytes of the frame, including the length prefix.
    pub bytes: Vec<u8>,
}

impl Frame {
    /// Returns the frame without its length prefix.
    pub fn body(&self) -> &[u8] {
        &self.bytes[4..]
    }

    /// Returns the frame without the extra bytes after its record, with the length prefix adjusted.
    pub fn without_trailing(&self) -> Vec<u8> {
        let mut bytes = self.bytes[..self.bytes.len() - self.trailing].to_vec();
        let length = u32::try_from(bytes.len() - 4).expect("a short frame");
        bytes[..4].copy_from_slice(&length.to_be_bytes());
        bytes
    }

    /// Returns the recorded error code of a reply.
    pub fn err(&self) -> Option<i32> {
        let rest = self.fields.split_once(" err=")?.1;
        rest.split(' ').next()?.parse().ok()
    }
}

/// Returns the sorted paths of the entries in `tests/data/<dir>`.
pub fn files(dir: &str) -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(dir);
    let entries = fs::read_dir(&dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display()));
    let mut files: Vec<PathBuf> = entries.map(|e| e.expect("an entry").path()).collect();
    files.sort();
    files
}

/// Returns every frame of every recording.
pub fn frames() -> Vec<Frame> {
    files("wire").iter().flat_map(|file| read(file)).filter(|f| f.name != "closed").collect()
}

/// Returns the frames of one recording in chronological order, including the `closed` markers.
pub fn recording(name: &str) -> Vec<Frame> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/wire");
    read(&dir.join(format!("{name}.txt")))
}

fn read(file: &Path) -> Vec<Frame> {
    let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let text = fs::read_to_string(file).unwrap_or_else(|e| panic!("{name}: {e}"));
    let mut frames: Vec<Frame> = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let location = format!("{name}:{}", number + 1);
        if let Some(hex) = line.strip_prefix("    ") {
            let frame = frames.last_mut().unwrap_or_else(|| panic!("{location}: bytes without a frame"));
            frame.bytes.extend(decode_hex(hex).unwrap_or_else(|| panic!("{location}: no hex")));
        } else if !line.starts_with('#') {
            frames.push(parse_frame_line(location, line));
        }
    }
    for frame in frames.iter().filter(|f| f.name != "closed") {
        let length = frame.bytes.first_chunk::<4>().map(|b| u32::from_be_bytes(*b) as usize);
        assert_eq!(length, Some(frame.bytes.len() - 4), "{}: not one whole frame", frame.location);
    }
    assert!(!frames.is_empty(), "{name} holds no frames");
    frames
}

/// Parses the first line of a frame, which has the form `<connection> <direction> <name> <fields>`.
fn parse_frame_line(location: String, line: &str) -> Frame {
    let mut parts = line.splitn(4, ' ');
    let connection =
        parts.next().and_then(|n| n.parse().ok()).unwrap_or_else(|| panic!("{location}: no connection"));
    let direction = parts.next().unwrap_or_default();
    assert!(matches!(direction, ">" | "<"), "{location}: {line:?} has no direction");
    let name = parts.next().unwrap_or_default().to_owned();
    let all = parts.next().unwrap_or_default();
    let (fields, trailing) = match all.split_once("trailing=x'") {
        Some((fields, hex)) => (fields.trim_end(), hex.len() / 2),
        None => (all, 0),
    };
    Frame {
        location,
        connection,
        from_client: direction == ">",
        name,
        fields: fields.to_owned(),
        trailing,
        bytes: Vec::new(),
    }
}

fn decode_hex(hex: &str) -> Option<Vec<u8>> {
    let digits = hex.as_bytes().chunks(2);
    digits.map(|two| u8::from_str_radix(std::str::from_utf8(two).ok()?, 16).ok()).collect()
}
