//! Reads files and lines that a user names, which may be huge or endless if the name is wrong.

use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read as _};
use std::path::Path;

use crate::limits::CONFIG_MAX_BYTES;

/// Reads a file with settings or credentials. The caller adds the path to an error.
pub(crate) fn read_config_file(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_file(path.as_ref(), CONFIG_MAX_BYTES as u64)
}

/// Reads a file of at most `limit` bytes.
pub(crate) fn read_file(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut bytes = Vec::new();
    if length <= limit {
        // Growing the buffer would leave copies of a secret behind.
        bytes.try_reserve_exact(length as usize + 1)?;
        // A pipe or a device has no length.
        file.take(limit + 1).read_to_end(&mut bytes)?;
    }
    if length.max(bytes.len() as u64) > limit {
        let what = format!("the file has more than {} MiB, which is too large", limit >> 20);
        return Err(io::Error::new(ErrorKind::FileTooLarge, what));
    }
    Ok(bytes)
}

/// Replaces `line` with the next line and its line feed, or with the first `limit` bytes of it. Unlike
/// [`BufRead::read_until`], this allocates no more than `limit`, and fails if there is no memory.
pub(crate) fn read_line(input: &mut impl BufRead, line: &mut Vec<u8>, limit: usize) -> io::Result<()> {
    const FIRST_STEP: usize = 4096;
    line.clear();
    while line.len() < limit && !line.ends_with(b"\n") {
        let step = line.len().max(FIRST_STEP).min(limit - line.len());
        line.try_reserve_exact(step)?;
        if input.by_ref().take(step as u64).read_until(b'\n', line)? < step {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_up_to_its_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "four").unwrap();
        assert_eq!(read_file(file.path(), 4).unwrap(), b"four");
        assert_eq!(read_file(file.path(), 3).unwrap_err().kind(), ErrorKind::FileTooLarge);
        assert_eq!(read_config_file("/dev/zero").unwrap_err().kind(), ErrorKind::FileTooLarge);
    }

    #[test]
    fn an_endless_line_takes_no_more_than_its_limit() {
        let mut input = io::BufReader::new(b"a\n".chain(io::repeat(b'x')));
        let mut line = Vec::new();
        read_line(&mut input, &mut line, 100_000).unwrap();
        assert_eq!(line, b"a\n");
        read_line(&mut input, &mut line, 100_000).unwrap();
        assert_eq!((line.len(), line.capacity()), (100_000, 100_000));
    }
}
