//! Reads certificate revocation lists (CRLs). A file contains either one DER-encoded list or any number of
//! PEM-encoded lists.
//!
//! The size of each file is limited to [`TLS_CRL_BYTES`], and the total number of lists to [`TLS_CRLS`].

use std::path::PathBuf;

use rustls::pki_types::CertificateRevocationListDer;
use rustls::pki_types::pem::PemObject as _;

use super::error::TlsError;
use super::revocation::RevocationList;
use super::store::{pem, read_bounded};

/// Maximum size of a file of certificate revocation lists, in bytes, which is enough for about 400,000
/// revoked certificates. A larger file is rejected.
const TLS_CRL_BYTES: usize = 16 << 20;

/// Maximum number of certificate revocation lists in one TLS configuration. Configuring more is an error.
const TLS_CRLS: usize = 64;

/// Reads the revocation lists from all of `files`.
///
/// # Errors
///
/// Returns an error if a file cannot be read, is too large or contains no list or an unusable one, or if
/// there are too many lists.
pub(crate) fn load(files: &[PathBuf]) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    let mut lists = Vec::new();
    for file in files {
        let bytes = read_bounded(file, TLS_CRL_BYTES)?;
        let found = parse(&bytes);
        if found.is_empty() {
            if let Some(bad) = pem::diagnose_empty_or_utf16(&bytes) {
                return Err(bad.with_file(file));
            }
            let remedy = "the file must be in DER format or contain a -----BEGIN X509 CRL----- section";
            return Err(TlsError::file(file, "has no revocation list", remedy));
        }
        if let Some(why) = found.iter().find_map(|list| RevocationList::new(list).err()) {
            let problem = format!("has a revocation list that {why}");
            return Err(TlsError::file(file, problem, "replace it with the CA's current, complete list"));
        }
        lists.extend(found);
        if lists.len() > TLS_CRLS {
            return Err(TlsError::file(
                file,
                format!("brings the total to more than {TLS_CRLS} revocation lists"),
                "configure fewer lists in crlPath",
            ));
        }
    }
    Ok(lists)
}

/// Extracts the revocation lists from the contents of a file. Returns an empty vector if there are none or if
/// a PEM section is malformed.
pub fn parse(bytes: &[u8]) -> Vec<CertificateRevocationListDer<'static>> {
    if bytes.first() == Some(&crate::types::der::SEQUENCE) {
        return vec![CertificateRevocationListDer::from(bytes.to_vec())];
    }
    let Ok(text) = pem::normalize(bytes) else { return Vec::new() };
    // Read one list more than the limit, so that the caller can detect that it was exceeded.
    let sections = CertificateRevocationListDer::pem_slice_iter(&text).take(TLS_CRLS + 1);
    sections.collect::<Result<_, _>>().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_for_a_file_without_a_list_describes_its_contents() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let wide: Vec<u8> = "-----BEGIN X509 CRL-----".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let text = b"-----BEGIN CERTIFICATE-----".to_vec();
        for (bytes, what) in [(Vec::new(), "is empty"), (wide, "UTF-16"), (text, "has no revocation list")] {
            std::fs::write(file.path(), bytes).unwrap();
            let error_text = load(&[file.path().to_path_buf()]).unwrap_err();
            assert!(
                error_text.file.as_deref() == Some(file.path()) && error_text.problem.contains(what),
                "{error_text}"
            );
        }
    }
}
