//! Reads certificates and private keys in PEM format. A key may be encrypted.

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::{Kind, StoreError, kind_of, single_der};
use crate::der::DerReader;

pub(super) fn certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    // Java also accepts OpenSSL's other labels for certificates, and ignores any data after the certificate
    // in such a section.
    let text = normalize(bytes)?.replace(" TRUSTED CERTIFICATE-", " CERTIFICATE-");
    let text = text.replace(" X509 CERTIFICATE-", " CERTIFICATE-");
    let first =
        |section: CertificateDer<'_>| DerReader(&section).next().map_or(&*section, |one| one.whole).to_vec();
    let sections = CertificateDer::pem_slice_iter(text.as_bytes());
    let certificates: Vec<CertificateDer<'static>> =
        sections.map(|section| section.map(|section| first(section).into())).collect::<Result<_, _>>()?;

    match certificates.is_empty() {
        true if text.contains("BEGIN PKCS7") => Err(StoreError::Malformed(
            "its certificates are in PKCS#7 format. Convert it with openssl pkcs7 -print_certs".to_owned(),
        )),
        true => Err(StoreError::NoCertificate),
        false => Ok(certificates),
    }
}

/// Reads the first private key. An encrypted key must be in PKCS#8 format.
pub(crate) fn key(text: &[u8], password: Option<&str>) -> Result<PrivateKeyDer<'static>, StoreError> {
    let text = normalize(text)?;
    if let Some(encrypted) = encrypted_key(&text)? {
        return decrypt(&encrypted, password.ok_or(StoreError::NoPassword)?);
    }
    if text.contains("Proc-Type:4,ENCRYPTED") {
        let why = "the key is encrypted in OpenSSL's legacy format, which Java does not read either. Convert it \
             with openssl pkcs8 -topk8";
        return Err(StoreError::Malformed(why.to_owned()));
    }
    PrivateKeyDer::pem_slice_iter(text.as_bytes()).next().ok_or(StoreError::NoKey)?.map_err(StoreError::from)
}

#[cfg(feature = "keystores")]
fn decrypt(key: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    super::pkcs12::decrypted_key(key, password).map(super::pkcs8)
}

#[cfg(not(feature = "keystores"))]
fn decrypt(_: &[u8], _: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    Err(super::needs_keystores("encrypted key"))
}

/// Puts each BEGIN and END marker on a line of its own, as the PEM library requires.
///
/// Kafka accepts any whitespace around the markers, so the line breaks may be missing. A value that is
/// continued with backslashes in a properties file arrives as a single line, and an environment variable may
/// contain a literal `\n` for each line break.
fn normalize(bytes: &[u8]) -> Result<String, StoreError> {
    const DASHES: &str = "-----";
    let text = match kind_of(bytes) {
        Kind::Jks | Kind::Pkcs12 => return Err(StoreError::IsNotPem),
        Kind::Der => return Err(single_der()),
        Kind::Other => text::decode_lossy(bytes).0,
    };

    // The PEM library would skip a section in UTF-16 without an error. A C string may end with a NUL.
    if let Some((line, _)) = text::lines(text.trim_end_matches('\0')).find(|(_, line)| line.contains('\0')) {
        return Err(StoreError::Malformed(text::TextError::NotUtf8(line).to_string()));
    }
    let text = text.replace("\\n", "\n");

    // Drop comment lines, and remove all whitespace except within the markers.
    let lines = text.split(['\n', '\r']).filter(|line| !line.trim_start().starts_with('#'));
    let mut tidy = String::new();
    for part in lines.flat_map(|line| line.split(DASHES)).map(str::trim).filter(|part| !part.is_empty()) {
        match part.starts_with("BEGIN ") || part.starts_with("END ") {
            true => tidy.extend([DASHES, part, DASHES]),
            false => tidy.extend(part.split_whitespace()),
        }
        tidy.push('\n');
    }
    Ok(tidy)
}

/// Decodes the first `ENCRYPTED PRIVATE KEY` section. The PEM library does not know this label, so the
/// section is relabelled as a certificate, which has the same encoding.
fn encrypted_key(text: &str) -> Result<Option<CertificateDer<'static>>, StoreError> {
    let Some((_, section)) = text.split_once("-----BEGIN ENCRYPTED PRIVATE KEY-----") else {
        return Ok(None);
    };
    let (section, _) = section.split_once("-----END").unwrap_or((section, ""));
    let renamed = format!("-----BEGIN CERTIFICATE-----{section}-----END CERTIFICATE-----\n");
    Ok(Some(CertificateDer::from_pem_slice(renamed.as_bytes())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_in_another_encoding_is_refused_with_its_line() {
        let section = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
        let mut bundle = section.as_bytes().to_vec();
        assert_eq!(certificates(&bundle).map(|found| found.len()), Ok(1));

        bundle.extend(section.encode_utf16().flat_map(u16::to_le_bytes));
        let error = certificates(&bundle).unwrap_err();
        assert_eq!(error.to_string(), "line 4 is not UTF-8. Save the file as UTF-8");
    }
}
