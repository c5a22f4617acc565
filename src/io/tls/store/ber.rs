//! Rewrites BER so that the DER reader accepts it.
//!
//! NSS and Bouncy Castle, and therefore FreeIPA and EJBCA, write PKCS#7 and PKCS#12 files with indefinite
//! lengths, and with strings that are split into segments.

use zeroize::Zeroizing;

use crate::limits::TLS_DER_DEPTH;
use crate::types::der::{Der, Malformed, OCTET_STRING};

const CONSTRUCTED: u8 = 0x20;
const INDEFINITE_LENGTH: u8 = 0x80;
const END_OF_CONTENTS: &[u8] = &[0, 0];

/// Removes the first element from `input`, and returns it with minimal, definite lengths and unsegmented
/// octet strings.
///
/// # Errors
///
/// Returns [`Malformed`] if the element is not BER, or is nested deeper than [`TLS_DER_DEPTH`].
pub(super) fn take_as_der(input: &mut &[u8]) -> Result<Zeroizing<Vec<u8>>, Malformed> {
    let mut output = Zeroizing::new(Vec::with_capacity(input.len()));
    let tag = copy_contents(input, &mut output, TLS_DER_DEPTH)?;
    insert_header(&mut output, 0, tag);
    Ok(output)
}

/// Moves the contents of the first element of `input` to `output`, and returns the element's tag in DER.
fn copy_contents(input: &mut &[u8], output: &mut Vec<u8>, depth: usize) -> Result<u8, Malformed> {
    let depth = depth.checked_sub(1).ok_or(Malformed)?;
    let tag = *input.first().ok_or(Malformed)?;
    let is_segmented = tag == OCTET_STRING | CONSTRUCTED;
    let mut copy_child = |children: &mut &[u8]| {
        let start = output.len();
        let child = copy_contents(children, output, depth)?;
        if !is_segmented {
            insert_header(output, start, child);
        }
        Ok(())
    };
    if let Some(mut children) = input.strip_prefix(&[tag | CONSTRUCTED, INDEFINITE_LENGTH]) {
        while !children.starts_with(END_OF_CONTENTS) {
            copy_child(&mut children)?;
        }
        *input = &children[END_OF_CONTENTS.len()..];
    } else {
        let element = Der(input).loose_element()?;
        *input = &input[element.whole.len()..];
        let mut contents = element.value;
        while element.is_constructed() && !contents.is_empty() {
            copy_child(&mut contents)?;
        }
        output.extend_from_slice(contents);
    }
    Ok(if is_segmented { OCTET_STRING } else { tag })
}

/// Turns the bytes from `start` to the end into an element with the given tag.
fn insert_header(output: &mut Vec<u8>, start: usize, tag: u8) {
    let length = output.len() - start;
    let mut header = vec![tag, length as u8];
    if length >= 0x80 {
        header.extend(length.to_be_bytes().into_iter().skip_while(|byte| *byte == 0));
        header[1] = 0x80 | (header.len() - 2) as u8;
    }
    output.splice(start..start, header);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indefinite_lengths_and_segments_are_rewritten() {
        let ber = [0x30, 0x80, 0x24, 0x80, 4, 1, 7, 4, 0x81, 1, 8, 0, 0, 0, 0, 9];
        let mut input = &ber[..];
        assert_eq!(*take_as_der(&mut input).unwrap(), [0x30, 4, 4, 2, 7, 8]);
        assert_eq!(input, [9]);
        for length in 0..ber.len() - 1 {
            assert!(take_as_der(&mut &ber[..length]).is_err());
        }
        let nested = [[0x30, 0x80].repeat(TLS_DER_DEPTH + 1), [0, 0].repeat(TLS_DER_DEPTH + 1)].concat();
        assert!(take_as_der(&mut &nested[..]).is_err());
    }
}
