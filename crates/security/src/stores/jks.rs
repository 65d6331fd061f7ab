//! Sun's JKS format, which was keytool's default before Java 9. JCEKS has the same layout, but encrypts keys
//! with a different cipher.
//!
//! ```text
//!   file:               magic, version 2, count, entries, digest
//!   key entry:          1, alias, date, encrypted key, chain
//!   certificate entry:  2, alias, date, certificate
//!   digest:             SHA-1 of the password, a fixed text, and all preceding bytes of the file
//! ```
//!
//! JKS encrypts a key by XORing it with a stream of SHA-1 hashes. Each hash covers the password and the
//! previous hash.

use protocol::wire::{DecodeError, Reader};
use rustls_pki_types::CertificateDer;
use sha1_smol::Sha1;
use subtle::ConstantTimeEq;

use super::{Content, KeyEntry, Passwords, StoreError, des_keys, pkcs8};
use crate::der::{DerReader, OCTET_STRING, SEQUENCE};

const DIGEST_BYTES: usize = 20;
const WHITENER: &[u8] = b"Mighty Aphrodite";

impl From<DecodeError> for StoreError {
    fn from(_: DecodeError) -> Self {
        Self::Malformed("the file is truncated".to_owned())
    }
}

pub(super) fn read(store: &[u8], passwords: Passwords<'_>) -> Result<Content, StoreError> {
    // The file ends with a digest that depends on the password. Without a password, the integrity check is
    // skipped.
    let (signed, digest) =
        store.split_last_chunk::<DIGEST_BYTES>().ok_or(StoreError::from(DecodeError::Truncated))?;
    if let Some(password) = passwords.store {
        let expected = sha1(&[&utf16(password), WHITENER, signed]);
        if !bool::from(expected.ct_eq(digest)) {
            return Err(StoreError::Password);
        }
    }

    let mut input = Reader::new(signed);
    let [_magic, version, count] = [(); 3].map(|()| input.array().map(u32::from_be_bytes));
    if version? != 2 {
        return Err(StoreError::Malformed("only JKS version 2 is supported".to_owned()));
    }

    let mut content = Content::default();
    for _ in 0..count? {
        let kind = u32::from_be_bytes(input.array()?);
        let _alias = short(&mut input)?;
        let _created = input.array::<8>()?;
        match kind {
            // A private key with its chain. Only the key's own certificate is trusted. A failure to decrypt
            // the key is stored instead of returned, because a truststore does not need the key.
            1 => {
                let encrypted = long(&mut input)?;
                let chain = u32::from_be_bytes(input.array()?);
                let chain = (0..chain).map(|_| certificate(&mut input)).collect::<Result<Vec<_>, _>>()?;
                content.certificates.extend(chain.first().cloned());
                let password = passwords.key.or(passwords.store).ok_or(StoreError::NoPassword);
                let key = password.and_then(|password| {
                    des_keys::decrypted(encrypted, password)
                        .unwrap_or_else(|| decrypt_key(encrypted, password))
                });
                content.keys.push(key.map(|key| KeyEntry { key: pkcs8(key), chain }));
            }
            // A trusted certificate.
            2 => content.certificates.push(certificate(&mut input)?),
            // A secret key of JCEKS. It has no length prefix, so it cannot be skipped.
            3 => {
                let why = "it contains a Java-serialized secret key. Convert it with keytool -importkeystore \
                     -deststoretype PKCS12";
                return Err(StoreError::Malformed(why.to_owned()));
            }
            kind => return Err(StoreError::Malformed(format!("an entry has the unknown kind {kind}"))),
        }
    }
    Ok(content)
}

/// Reads bytes with a 16-bit length prefix.
fn short<'a>(input: &mut Reader<'a>) -> Result<&'a [u8], DecodeError> {
    let len = u16::from_be_bytes(input.array()?);
    input.bytes(len.into())
}

/// Reads bytes with a 32-bit length prefix.
fn long<'a>(input: &mut Reader<'a>) -> Result<&'a [u8], DecodeError> {
    let len = u32::from_be_bytes(input.array()?);
    input.bytes(len as usize)
}

fn certificate(input: &mut Reader<'_>) -> Result<CertificateDer<'static>, StoreError> {
    let _kind = short(input)?;
    Ok(long(input)?.to_vec().into())
}

/// Decrypts a JKS key, which is stored as a salt, the encrypted bytes and a checksum.
fn decrypt_key(info: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let encrypted = || {
        let mut parts = DerReader(DerReader(info).expect(SEQUENCE)?.content);
        parts.expect(SEQUENCE)?;
        let encrypted = parts.expect(OCTET_STRING)?.content;
        let (salt, rest) = encrypted.split_first_chunk::<DIGEST_BYTES>()?;
        let (data, check) = rest.split_last_chunk::<DIGEST_BYTES>()?;
        Some((*salt, data, check))
    };
    let (mut digest, data, check) =
        encrypted().ok_or_else(|| StoreError::Malformed("a key in it cannot be read".to_owned()))?;

    // The salt is the first input of the hash stream.
    let password = utf16(password);
    let mut key = Vec::with_capacity(data.len());
    for piece in data.chunks(DIGEST_BYTES) {
        digest = sha1(&[&password, &digest]);
        key.extend(piece.iter().zip(digest).map(|(encrypted, mask)| encrypted ^ mask));
    }

    // The checksum covers the password and the decrypted key, so a mismatch indicates a wrong password.
    if sha1(&[&password, &key]) == *check { Ok(key) } else { Err(StoreError::Password) }
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> [u8; DIGEST_BYTES] {
    let mut hash = Sha1::new();
    parts.iter().for_each(|part| hash.update(part));
    hash.digest().bytes()
}
