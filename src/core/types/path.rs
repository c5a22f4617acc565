//! Validation and splitting of znode paths. Validation follows ZooKeeper's `PathUtils.validatePath`.
//!
//! A valid path starts with `/` and, unless it is the root, does not end with `/`. It has no empty, `.` or
//! `..` components, and none of the characters that ZooKeeper forbids.

/// A `getData` of a path with this prefix is a request of a command, such as `oxkeeper history`.
pub const HISTORY_PREFIX: &str = "/zookeeper/history-query/";

/// The reason why a string is not a valid znode path.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PathError {
    /// The path is empty.
    #[error("the path is empty")]
    Empty,
    /// The path does not start with `/`.
    #[error("the path must start with /")]
    NoSlash,
    /// The path ends with `/` and is not the root.
    #[error("the path must not end with /")]
    TrailingSlash,
    /// The path contains `//`.
    #[error("the path must not contain //")]
    EmptyComponent,
    /// The path has a `.` or `..` component.
    #[error("the path must not have a . or .. component")]
    Relative,
    /// The path contains a character that is not allowed in znode names.
    #[error("the path must not contain the character {0:?}")]
    Character(char),
}

/// Returns whether `path` is `top` itself or one of its descendants.
pub fn is_at_or_below(path: &str, top: &str) -> bool {
    top == "/" || path.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Validates a path. Characters outside the Basic Multilingual Plane are rejected, because ZooKeeper sees
/// them as surrogate pairs and forbids those.
pub fn validate(path: &str) -> Result<(), PathError> {
    if is_simple_ascii_path(path.as_bytes()) {
        return Ok(());
    }
    if path.is_empty() {
        return Err(PathError::Empty);
    }
    if !path.starts_with('/') {
        return Err(PathError::NoSlash);
    }
    if path.len() == 1 {
        return Ok(());
    }
    if path.ends_with('/') {
        return Err(PathError::TrailingSlash);
    }
    for component in path.as_bytes()[1..].split(|byte| *byte == b'/') {
        match component {
            b"" => return Err(PathError::EmptyComponent),
            b"." | b".." => return Err(PathError::Relative),
            _ => {}
        }
    }
    match path.chars().find(|&c| !allowed(c)) {
        Some(c) => Err(PathError::Character(c)),
        None => Ok(()),
    }
}

/// The fast path of [`validate`], with a branch-free loop. Returns `true` for a valid path of printable ASCII
/// in which no component starts with a dot. If it returns `false`, the path needs the full check.
fn is_simple_ascii_path(path: &[u8]) -> bool {
    let [b'/', rest @ ..] = path else { return false };
    let [.., last] = rest else { return false };
    let pairs = path.iter().zip(rest);
    let odd = pairs.fold(false, |odd, (before, byte)| {
        odd | !matches!(byte, 0x20..=0x7e) | ((*before == b'/') & matches!(byte, b'/' | b'.'))
    });
    !odd && *last != b'/'
}

/// Like `is_ascii` of the standard library, which examines text as short as a typical path byte by byte.
#[inline]
pub(crate) fn is_ascii(text: &[u8]) -> bool {
    let Some(last) = text.last_chunk::<8>() else { return text.is_ascii() };
    let is_ascii_word = |word: &[u8; 8]| u64::from_ne_bytes(*word) & 0x8080_8080_8080_8080 == 0;
    is_ascii_word(last) && text.as_chunks::<8>().0.iter().all(is_ascii_word)
}

/// Like [`validate`], for the path of a create. The path of a sequential node may end with `/`, because the
/// sequence number is appended to it.
pub fn validate_create(path: &str, sequential: bool) -> Result<(), PathError> {
    if sequential && path.ends_with('/') {
        let mut with_digit = String::with_capacity(path.len() + 1);
        with_digit.push_str(path);
        with_digit.push('1');
        validate(&with_digit)
    } else {
        validate(path)
    }
}

fn allowed(c: char) -> bool {
    !matches!(c as u32, 0..=0x1f | 0x7f..=0x9f | 0xd800..=0xf8ff | 0xfff0..=0xffff | 0x10000..)
}

/// Splits a path into its parent and its last component: `/a/b` gives (`/a`, `b`), and `/a` gives (`/`, `a`).
/// Returns `None` for the root, the empty path, and paths without a slash.
pub fn split(path: &str) -> Option<(&str, &str)> {
    // Names are short, so scanning the bytes is faster than setting up a string search.
    let at = path.bytes().rposition(|byte| byte == b'/')?;
    if path.len() == 1 {
        return None;
    }
    let parent = if at == 0 { "/" } else { &path[..at] };
    Some((parent, &path[at + 1..]))
}

/// Returns the first component of a path, which metrics call its namespace: `/a/b` gives `a`. Returns `None`
/// for the root.
pub fn top(path: &str) -> Option<&str> {
    let rest = path.strip_prefix('/')?;
    let first = &rest[..rest.bytes().position(|byte| byte == b'/').unwrap_or(rest.len())];
    if first.is_empty() { None } else { Some(first) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_at_or_below_compares_whole_components() {
        assert!(is_at_or_below("/a/b", "/a") && is_at_or_below("/a", "/a") && is_at_or_below("/x", "/"));
        assert!(!is_at_or_below("/ab", "/a") && !is_at_or_below("/", "/a"));
    }

    #[test]
    fn refuses_what_zookeeper_refuses() {
        for (path, want) in [
            ("/", Ok(())),
            ("/a/b", Ok(())),
            ("", Err(PathError::Empty)),
            ("a", Err(PathError::NoSlash)),
            ("/a/", Err(PathError::TrailingSlash)),
            ("/a//b", Err(PathError::EmptyComponent)),
            ("/a/./b", Err(PathError::Relative)),
            ("/a/..", Err(PathError::Relative)),
            ("/a\u{1}", Err(PathError::Character('\u{1}'))),
            ("/a\u{85}", Err(PathError::Character('\u{85}'))),
            ("/a\u{e000}", Err(PathError::Character('\u{e000}'))),
            ("/\u{1f600}", Err(PathError::Character('\u{1f600}'))),
            ("/...", Ok(())),
        ] {
            assert_eq!(validate(path), want, "{path:?}");
        }
        assert_eq!(validate_create("/p/", true), Ok(()));
        assert_eq!(validate_create("/p/", false), Err(PathError::TrailingSlash));
    }

    #[test]
    fn split_and_top() {
        assert_eq!(split("/a/b"), Some(("/a", "b")));
        assert_eq!(split("/a"), Some(("/", "a")));
        assert_eq!(split("/"), None);
        assert_eq!(split("x"), None);
        assert_eq!(top("/a/b"), Some("a"));
        assert_eq!(top("/"), None);
    }

    #[test]
    fn a_byte_outside_ascii_is_found_at_any_position() {
        for len in 0..40 {
            assert!(is_ascii(&vec![0x7f; len]));
            for at in 0..len {
                let mut text = vec![b'a'; len];
                text[at] = 0x80;
                assert!(!is_ascii(&text), "{at} of {len}");
            }
        }
    }
}
