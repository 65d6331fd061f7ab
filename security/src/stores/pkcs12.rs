//! PKCS12 stores, the format of keytool and OpenSSL.

use p12_keystore::error::Error;
use p12_keystore::{Pkcs12Archive, PrivateKeyBag};
use rustls_pki_types::CertificateDer;

use super::{Content, KeyEntry, Passwords, StoreError, pkcs8};

pub(super) fn read(store: &[u8], passwords: Passwords<'_>) -> Result<Content, StoreError> {
    let password = passwords.store.ok_or(StoreError::NoPassword)?;
    let archive = archive(store, password)?;
    let keys: Vec<KeyEntry> = archive
        .keys
        .iter()
        .map(|key| KeyEntry { key: pkcs8(key.key.as_der().to_vec()), chain: chain(&archive, key) })
        .collect();
    // The issuers of a key are in the store to be shown to others. That does not make them trusted.
    let is_issuer = |der: &[u8]| keys.iter().any(|key| key.chain.iter().skip(1).any(|one| **one == *der));
    let trusted = archive.certs.iter().filter(|bag| bag.trusted || !is_issuer(bag.cert.as_der()));
    let certificates = trusted.map(|bag| owned(bag.cert.as_der())).collect();
    Ok(Content { keys: keys.into_iter().map(Ok).collect(), certificates })
}

/// Opens a store.
pub(super) fn archive(store: &[u8], password: &str) -> Result<Pkcs12Archive, StoreError> {
    Pkcs12Archive::from_pkcs12(store, password).map_err(|error| match error {
        Error::MacError(_) | Error::UnpadError | Error::Pkcs5Error(_) => StoreError::Password,
        other => StoreError::Malformed(format!("the PKCS12 store cannot be read: {other}")),
    })
}

/// The certificate of a key, then the one of its issuer, and so on.
fn chain(archive: &Pkcs12Archive, key: &PrivateKeyBag) -> Vec<CertificateDer<'static>> {
    let id = key.local_key_id.as_ref().map(AsRef::as_ref);
    let mut next = archive.certs.iter().find(|bag| id.is_some() && bag.local_key_id.as_deref() == id);
    let mut chain: Vec<CertificateDer<'static>> = Vec::new();
    while let Some(bag) = next {
        chain.push(owned(bag.cert.as_der()));
        next = archive.certs.iter().find(|issuer| {
            let is_known = chain.iter().any(|known| **known == *issuer.cert.as_der());
            issuer.cert.subject() == bag.cert.issuer() && !is_known
        });
    }
    chain
}

fn owned(der: &[u8]) -> CertificateDer<'static> {
    der.to_vec().into()
}
