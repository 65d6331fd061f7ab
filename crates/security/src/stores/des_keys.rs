//! Decrypts private keys that are encrypted with DES, which the PKCS12 library does not support.
//!
//! ```text
//!   PBES2 with triple DES     `openssl req -newkey` up to OpenSSL 3.4
//!   MD5 with DES              `openssl pkcs8 -topk8` up to OpenSSL 1.0, and Java's PBEWithMD5AndDES
//!   MD5 with triple DES       stores of the type JCEKS
//! ```
//!
//! These ciphers are weak. They are used only to decrypt the operator's own files, and never to encrypt
//! anything.

use std::num::NonZeroU32;

use aws_lc_rs::pbkdf2;
use des::TdesEde3;
use des::cipher::{BlockCipherDecrypt, KeyInit};
use md5::{Digest, Md5};
use p12_keystore::PrivateKey;

use super::StoreError;
use crate::der::{Element, SEQUENCE, dotted, inside};

const PBES2: &str = "1.2.840.113549.1.5.13";
const PBKDF2: &str = "1.2.840.113549.1.5.12";
const TRIPLE_DES: &str = "1.2.840.113549.3.7";
const MD5_DES: &str = "1.2.840.113549.1.5.3";
const MD5_TRIPLE_DES: &str = "1.3.6.1.4.1.42.2.19.1";
/// The maximum iteration count of the key derivation, as in the PKCS12 library. Without a limit, a corrupt
/// count could make the derivation take hours.
const MAX_ITERATIONS: u32 = 1_000_000;

/// A triple DES key and the initialization vector. Triple DES with three equal keys is the same as single
/// DES.
type Secret = (Vec<u8>, Vec<u8>);

/// Decrypts a PKCS#8 `EncryptedPrivateKeyInfo`. Returns `None` if it does not use one of the schemes above.
pub(super) fn decrypted(key: &[u8], password: &str) -> Option<Result<Vec<u8>, StoreError>> {
    let [scheme, bytes] = inside(key)[..] else { return None };
    let (name, parameters) = algorithm(scheme)?;
    let password = password.as_bytes();

    // Derive the cipher's key and initialization vector from the password. Each scheme does this differently.
    let (key, iv) = match (&*name, &inside(parameters.whole)[..]) {
        (PBES2, [derivation, cipher]) => by_pbkdf2(*derivation, *cipher, password)?,
        (MD5_DES, [salt, count]) => {
            let start = [password, salt.content].concat();
            let hash = (0..rounds(*count)?.get()).fold(start, |hash, _| md5(&hash));
            (hash[..8].repeat(3), hash[8..].to_vec())
        }
        (MD5_TRIPLE_DES, [salt, count]) if salt.content.len() == 8 => {
            let count = rounds(*count)?.get();
            let half =
                |salt: &[u8]| (0..count).fold(salt.to_vec(), |hash, _| md5(&[&hash, password].concat()));
            let both: Vec<u8> = salt.content.chunks(4).flat_map(half).collect();
            (both[..24].to_vec(), both[24..].to_vec())
        }
        _ => return None,
    };

    // The ciphertext has no integrity check, so the only sign of a wrong password is that the decrypted bytes
    // are not a valid key.
    let key = decrypt_cbc(&key, &iv, bytes.content).filter(|key| PrivateKey::from_der(key).is_ok());
    Some(key.ok_or(StoreError::Password))
}

/// Parses an `AlgorithmIdentifier` into its object id and its parameters.
fn algorithm(element: Element<'_>) -> Option<(String, Element<'_>)> {
    let [name, parameters] = inside(element.whole)[..] else { return None };
    Some((dotted(name.content), parameters))
}

fn rounds(count: Element<'_>) -> Option<NonZeroU32> {
    let count =
        count.content.iter().try_fold(0u32, |sum, byte| Some(sum.checked_mul(256)? + u32::from(*byte)));
    NonZeroU32::new(count.filter(|count| *count <= MAX_ITERATIONS)?)
}

/// Derives the secret for PBES2. Returns `None` unless the scheme is PBKDF2 with triple DES.
fn by_pbkdf2(derivation: Element<'_>, cipher: Element<'_>, password: &[u8]) -> Option<Secret> {
    let (_, iv) = algorithm(cipher).filter(|(name, _)| name == TRIPLE_DES)?;
    let (_, parameters) = algorithm(derivation).filter(|(name, _)| name == PBKDF2)?;
    let parameters = inside(parameters.whole);
    let [salt, count, rest @ ..] = &parameters[..] else { return None };

    // The hash function is an optional parameter, and defaults to SHA-1.
    let hash =
        rest.iter().find(|one| one.tag == SEQUENCE).and_then(|hash| inside(hash.whole).first().copied());
    let hash = match hash.map(|name| dotted(name.content)).as_deref() {
        None | Some("1.2.840.113549.2.7") => pbkdf2::PBKDF2_HMAC_SHA1,
        Some("1.2.840.113549.2.9") => pbkdf2::PBKDF2_HMAC_SHA256,
        Some("1.2.840.113549.2.10") => pbkdf2::PBKDF2_HMAC_SHA384,
        Some("1.2.840.113549.2.11") => pbkdf2::PBKDF2_HMAC_SHA512,
        Some(_) => return None,
    };

    let mut key = vec![0; 24];
    pbkdf2::derive(hash, rounds(*count)?, salt.content, password, &mut key);
    Some((key, iv.content.to_vec()))
}

/// Decrypts in CBC mode, and removes the padding.
fn decrypt_cbc(key: &[u8], iv: &[u8], bytes: &[u8]) -> Option<Vec<u8>> {
    let cipher = TdesEde3::new_from_slice(key).ok()?;
    let (mut plain, mut before) = (Vec::new(), iv);
    for encrypted in bytes.as_chunks::<8>().0 {
        let mut block = (*encrypted).into();
        cipher.decrypt_block(&mut block);
        plain.extend(block.iter().zip(before).map(|(byte, mask)| byte ^ mask));
        before = encrypted;
    }
    plain.truncate(plain.len().checked_sub(usize::from(*plain.last()?))?);
    Some(plain)
}

fn md5(bytes: &[u8]) -> Vec<u8> {
    Md5::digest(bytes).to_vec()
}
