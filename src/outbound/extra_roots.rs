//! Reads the root certificates that an operator trusts in addition to the system's.

use std::io;
use std::path::Path;

use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem;

use super::inline_roots;
use super::tls::TlsSetupError;
use crate::keys::text_file::pem::{MalformedSectionError, parse_sections};
use crate::keys::text_file::reading::read_bytes;
use crate::keys::text_file::{TextFileError, TextProblem, shown};

/// The largest file: many times the roots of a system.
const MAX_FILE_BYTES: u64 = 16 * 1024 * 1024;
/// The first bytes of a certificate in DER, the binary form: a sequence with a length of two bytes.
const DER_PREFIX: [u8; 2] = [0x30, 0x82];

/// A section that holds no certificate. Leaving it out in silence could lose a root.
#[derive(Debug, thiserror::Error)]
enum PemSectionError {
    #[error("the section that begins in line {0} is damaged or cut off: copy the file again")]
    Damaged(usize),
    #[error("line {0} begins a certificate in OpenSSL's own form: convert the file with `openssl x509`")]
    OpensslForm(usize),
}

/// Windows exports chains in other formats, which begin like a certificate or even have its label in PEM.
#[derive(Debug, thiserror::Error)]
#[error(
    "the file has something other than a certificate, such as PKCS#7 (.p7b) or PKCS#12 (.pfx): export the roots as \
     PEM, or convert the file with `openssl pkcs7 -print_certs` or `openssl pkcs12 -nokeys`"
)]
struct NoCertificateError;

/// Reads all certificates of a PEM file, or the one of a DER file. Sections of other kinds, such as a key, are left out
/// with a warning. `path` may also be the PEM text itself.
pub(super) fn read_roots(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsSetupError> {
    if let Some(text) = path.to_str().filter(|text| inline_roots::is_pem(text)) {
        return inline_roots::parse(text).map_err(|error| TlsSetupError::ExtraRoots {
            path: "the setting's value".into(),
            source: pem::Error::Io(io::Error::new(io::ErrorKind::InvalidData, error)),
        });
    }

    let file_error = |error: io::Error| TlsSetupError::ExtraRoots { path: shown(path), source: pem::Error::Io(error) };
    let bytes = read_bytes(path, MAX_FILE_BYTES).map_err(|problem| {
        let kind = if let TextProblem::Unreadable(kind) = problem { kind } else { io::ErrorKind::InvalidData };
        file_error(io::Error::new(kind, TextFileError { path: shown(path), problem }))
    })?;
    let certificate = |der: Vec<u8>| {
        let root = CertificateDer::from(der);
        match RootCertStore::empty().add(root.clone()) {
            Ok(()) => Ok(root),
            Err(_) => Err(file_error(io::Error::new(io::ErrorKind::InvalidData, NoCertificateError))),
        }
    };
    if bytes.starts_with(&DER_PREFIX) {
        return Ok(vec![certificate(bytes)?]);
    }

    // Malformed characters are replaced, because a certificate may have a name in Latin-1 above it.
    let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
    let section_error = |problem| file_error(io::Error::new(io::ErrorKind::InvalidData, problem));
    let sections = parse_sections(&text)
        .map_err(|MalformedSectionError { line }| section_error(PemSectionError::Damaged(line)))?;

    let mut roots = Vec::new();
    for (line, section) in sections {
        match section.tag() {
            "CERTIFICATE" | "X509 CERTIFICATE" => roots.push(certificate(section.into_contents())?),
            "TRUSTED CERTIFICATE" => return Err(section_error(PemSectionError::OpensslForm(line))),
            other => {
                tracing::warn!(
                    file = %path.display(),
                    line,
                    section = other,
                    "ignoring a section that is no certificate"
                );
            }
        }
    }

    if roots.is_empty() { Err(TlsSetupError::NoExtraRoots { path: path.to_owned() }) } else { Ok(roots) }
}
