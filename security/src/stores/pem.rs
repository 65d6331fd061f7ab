//! PEM texts: certificates, and a private key that may be encrypted.

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::{StoreError, pkcs8, pkcs12};
use crate::der::{OCTET_STRING, SEQUENCE, put};

pub(super) fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    let text = in_lines(text);
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<_, _>>()?;
    if certificates.is_empty() { Err(StoreError::NoCertificate) } else { Ok(certificates) }
}

/// The first private key of a text. Only the form PKCS#8 has encrypted keys.
pub(super) fn key(text: &[u8], password: Option<&str>) -> Result<PrivateKeyDer<'static>, StoreError> {
    let text = in_lines(text);
    if let Some(encrypted) = encrypted_key(&text)? {
        return decrypted(&encrypted, password.ok_or(StoreError::NoPassword)?).map(pkcs8);
    }
    PrivateKeyDer::pem_slice_iter(text.as_bytes()).next().ok_or(StoreError::NoKey)?.map_err(StoreError::from)
}

/// Gives each marker a line of its own, as the library for PEM texts wants it. Kafka takes any white space, and a value that
/// is continued with backslashes in a properties file is one line.
fn in_lines(text: &[u8]) -> String {
    const DASHES: &str = "-----";
    let text = String::from_utf8_lossy(text);
    let lines = text.split(['\n', '\r']).filter(|line| !line.trim_start().starts_with('#'));
    let mut tidy = String::new();
    for part in lines.flat_map(|line| line.split(DASHES)).map(str::trim).filter(|part| !part.is_empty()) {
        match part.starts_with("BEGIN ") || part.starts_with("END ") {
            true => tidy.extend([DASHES, part, DASHES]),
            false => tidy.extend(part.split_whitespace()),
        }
        tidy.push('\n');
    }
    tidy
}

/// The first section `ENCRYPTED PRIVATE KEY`. The library for PEM texts does not know it, but certificates have the same form.
fn encrypted_key(text: &str) -> Result<Option<CertificateDer<'static>>, StoreError> {
    let Some((_, section)) = text.split_once("-----BEGIN ENCRYPTED PRIVATE KEY-----") else {
        return Ok(None);
    };
    let (section, _) = section.split_once("-----END").unwrap_or((section, ""));
    let renamed = format!("-----BEGIN CERTIFICATE-----{section}-----END CERTIFICATE-----\n");
    Ok(Some(CertificateDer::from_pem_slice(renamed.as_bytes())?))
}

/// Decrypts a key. It has the same form as a key in a PKCS12 store, so it is put into one: then the same library
/// decrypts both, with all the algorithms that are in use.
fn decrypted(key: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    const VERSION_3: &[u8] = &[2, 1, 3];
    /// 1.2.840.113549.1.7.1
    const DATA: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 1];
    /// 1.2.840.113549.1.12.10.1.2
    const ENCRYPTED_KEY: &[u8] = &[6, 11, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1, 2];
    const CONTENT: u8 = 0xa0;
    let data = |bytes: &[u8]| put(SEQUENCE, &[DATA, &put(CONTENT, &put(OCTET_STRING, bytes))].concat());
    let bag = put(SEQUENCE, &[ENCRYPTED_KEY, &put(CONTENT, key)].concat());
    let safe = put(SEQUENCE, &data(&put(SEQUENCE, &bag)));
    let store = put(SEQUENCE, &[VERSION_3, &data(&safe)].concat());
    let keys = pkcs12::archive(&store, password)?.keys;
    keys.first().map(|bag| bag.key.as_der().to_vec()).ok_or(StoreError::NoKey)
}
