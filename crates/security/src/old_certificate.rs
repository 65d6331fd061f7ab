//! Certificates without extensions, which Java accepts and rustls does not.
//!
//! Most guides for Kafka sign with `openssl x509 -req`. Up to OpenSSL 3.1, that produces an X.509 version 1
//! certificate, which has the host name only in its subject.

use rustls_pki_types::{SignatureVerificationAlgorithm, TrustAnchor};
use x509_parser::prelude::{FromDer, X509Certificate, X509Version};

use crate::der::{BIT_STRING, DerReader, SEQUENCE};

/// The accepted signature algorithms.
pub type Algorithms<'a> = &'a [&'static dyn SignatureVerificationAlgorithm];

/// An X.509 version 1 certificate.
pub struct OldCertificate<'a> {
    parsed: X509Certificate<'a>,
    bytes: &'a [u8],
}

impl<'a> OldCertificate<'a> {
    /// Returns `None` unless `bytes` is a version 1 certificate without extensions.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (rest, parsed) = X509Certificate::from_der(bytes).ok()?;
        let is_old = rest.is_empty() && parsed.version() == X509Version::V1 && parsed.extensions().is_empty();
        is_old.then_some(Self { parsed, bytes })
    }

    /// The DER-encoded SubjectPublicKeyInfo.
    pub fn public_key(&self) -> &[u8] {
        self.parsed.public_key().raw
    }

    /// Whether this CA has signed the certificate. CAs with name constraints are rejected, because those are
    /// not evaluated.
    pub fn is_issued_by(&self, authority: &TrustAnchor<'_>, algorithms: Algorithms<'_>) -> bool {
        is_issued_by(self.bytes, authority, algorithms)
    }

    /// Whether `message` was signed with the certificate's key and one of these algorithms.
    pub fn has_signed(&self, message: &[u8], signature: &[u8], algorithms: Algorithms<'_>) -> bool {
        content(self.public_key()).is_some_and(|key| {
            algorithms.iter().any(|algorithm| verifies(*algorithm, key, message, signature))
        })
    }
}

/// Whether a trusted CA without name constraints has signed a certificate of any version.
pub(crate) fn is_issued_by(
    certificate: &[u8],
    authority: &TrustAnchor<'_>,
    algorithms: Algorithms<'_>,
) -> bool {
    authority.name_constraints.is_none()
        && is_signed(certificate, &authority.subject, &authority.subject_public_key_info, algorithms)
}

/// Whether `certificate` was issued and signed by the owner of the certificate `issuer`.
pub(crate) fn has_signed_certificate(issuer: &[u8], certificate: &[u8], algorithms: Algorithms<'_>) -> bool {
    let Ok((_, issuer)) = X509Certificate::from_der(issuer) else { return false };
    let signer = content(issuer.subject().as_raw()).zip(content(issuer.public_key().raw));
    signer.is_some_and(|(name, key)| is_signed(certificate, name, key, algorithms))
}

/// Whether a certificate names this issuer and is signed with this key.
fn is_signed(certificate: &[u8], issuer: &[u8], key: &[u8], algorithms: Algorithms<'_>) -> bool {
    let Ok((_, parsed)) = X509Certificate::from_der(certificate) else { return false };
    let Some((signed, named, signature)) = parts(certificate) else { return false };
    let mut fitting = algorithms.iter().filter(|algorithm| *algorithm.signature_alg_id() == *named);
    content(parsed.issuer().as_raw()) == Some(issuer)
        && fitting.any(|algorithm| verifies(*algorithm, key, signed, signature))
}

/// Splits a certificate into its signed bytes, its signature algorithm and its signature.
fn parts(certificate: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let mut parts = DerReader(content(certificate)?);
    Some((parts.expect(SEQUENCE)?.whole, parts.expect(SEQUENCE)?.content, bits(&mut parts)?))
}

/// Whether a trusted certificate may sign others. As in Java, it must be marked as a CA or be a version 1
/// certificate.
pub fn is_authority(certificate: &[u8]) -> bool {
    X509Certificate::from_der(certificate).is_ok_and(|(_, parsed)| {
        let may_sign =
            parsed.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()));
        parsed.version() == X509Version::V1 || (parsed.is_ca() && may_sign)
    })
}

/// Whether a CA certificate has name constraints. Also returns true if it cannot be parsed.
pub fn limits_names(certificate: &[u8]) -> bool {
    !X509Certificate::from_der(certificate)
        .is_ok_and(|(_, parsed)| matches!(parsed.name_constraints(), Ok(None)))
}

/// Verifies a signature. `key` is the content of a SubjectPublicKeyInfo: the algorithm identifier, then the
/// key bits.
fn verifies(
    algorithm: &dyn SignatureVerificationAlgorithm,
    key: &[u8],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let mut parts = DerReader(key);
    parts.expect(SEQUENCE).is_some_and(|named| *algorithm.public_key_alg_id() == *named.content)
        && bits(&mut parts).is_some_and(|key| algorithm.verify_signature(key, message, signature).is_ok())
}

fn content(sequence: &[u8]) -> Option<&[u8]> {
    Some(DerReader(sequence).expect(SEQUENCE)?.content)
}

/// Reads a DER bit string that has no unused bits.
fn bits<'a>(reader: &mut DerReader<'a>) -> Option<&'a [u8]> {
    reader.expect(BIT_STRING)?.content.strip_prefix(&[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_made_with_another_key_is_rejected() {
        let certificates =
            crate::stores::certificates_of_pem(include_bytes!("../testdata/old/localhost.pem")).unwrap();
        let old = OldCertificate::parse(&certificates[0]).unwrap();
        let (signed, _, of_authority) = parts(old.bytes).unwrap();
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms.all;
        assert!(!old.has_signed(signed, of_authority, algorithms));
    }
}
