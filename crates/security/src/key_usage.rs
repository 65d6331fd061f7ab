//! What the key of a certificate may be used for (RFC 5280, sections 4.2.1.3 and 4.2.1.12), by the rules of Java.
//!
//! rustls does not look at `keyUsage`, and does not know `anyExtendedKeyUsage`.

use rustls_pki_types::{CertificateDer, TrustAnchor};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};

use crate::old_certificate::{Algorithms, has_signed_certificate, is_issued_by};

/// The most CAs between a certificate and the truststore. rustls has the same limit.
const MAX_INTERMEDIATES: usize = 6;

/// The side of a connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The side that connects.
    Client,
    /// The side that listens.
    Server,
}

/// Checks that the owner of a certificate may use it on this side of a connection.
///
/// # Errors
///
/// What the certificate lacks.
pub fn check_purpose(certificate: &[u8], purpose: Purpose) -> Result<(), &'static str> {
    let parsed = parse(certificate).ok_or("the certificate cannot be read")?;
    // In all ciphers that exist here, the key signs the handshake.
    if !parsed.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.digital_signature())) {
        return Err("the keyUsage of the certificate lacks digitalSignature");
    }
    let is_other_type =
        parsed.extensions().iter().any(|extension| match (extension.parsed_extension(), purpose) {
            (ParsedExtension::NSCertType(kind), Purpose::Client) => !kind.ssl_client(),
            (ParsedExtension::NSCertType(kind), Purpose::Server) => !kind.ssl_server(),
            _ => false,
        });
    match purpose {
        _ if is_other_type => Err("the nsCertType of the certificate is for another purpose"),
        _ if has_extended_usage(&parsed, purpose) => Ok(()),
        Purpose::Client => Err("the extendedKeyUsage of the certificate lacks clientAuth"),
        Purpose::Server => Err("the extendedKeyUsage of the certificate lacks serverAuth"),
    }
}

/// Whether the key usage of a certificate lets it sign others.
pub fn may_sign_certificates(certificate: &[u8]) -> bool {
    parse(certificate).is_some_and(|parsed| {
        parsed.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()))
    })
}

/// The CAs that a peer shows with its certificate, each followed by its issuer. This checks them in the place of rustls if
/// `anyExtendedKeyUsage` is among them. Authorities for only some names do not count: nothing here checks the names.
pub struct Chain<'a> {
    /// The CAs of the peer.
    pub intermediates: &'a [CertificateDer<'a>],
    /// The CAs of the truststore.
    pub roots: &'a [TrustAnchor<'a>],
    /// The algorithms of signatures.
    pub algorithms: Algorithms<'a>,
    /// Seconds since 1970.
    pub now: i64,
}

impl Chain<'_> {
    /// Whether signatures lead from `certificate` to the truststore. The dates and the extensions of the certificate itself are
    /// left to the caller.
    pub fn vouches_for(&self, certificate: &[u8], purpose: Purpose) -> bool {
        let is_rooted = |one: &[u8]| self.roots.iter().any(|root| is_issued_by(one, root, self.algorithms));
        let mut last = certificate;
        for (below, issuer) in self.intermediates.iter().take(MAX_INTERMEDIATES).enumerate() {
            if is_rooted(last) {
                return true;
            }
            if !self.may_issue(issuer, below, purpose)
                || !has_signed_certificate(issuer, last, self.algorithms)
            {
                return false;
            }
            last = issuer;
        }
        is_rooted(last)
    }

    /// Whether a CA may stand above so many others.
    fn may_issue(&self, authority: &[u8], below: usize, purpose: Purpose) -> bool {
        let Some(parsed) = parse(authority) else { return false };
        let Ok(Some(limits)) = parsed.basic_constraints() else { return false };
        let is_understood = parsed.extensions().iter().all(|extension| {
            let is_checked = matches!(
                extension.parsed_extension(),
                ParsedExtension::BasicConstraints(_)
                    | ParsedExtension::KeyUsage(_)
                    | ParsedExtension::ExtendedKeyUsage(_)
            );
            is_checked || !extension.critical
        });
        let life = parsed.validity().not_before.timestamp()..=parsed.validity().not_after.timestamp();
        limits.value.ca
            && limits.value.path_len_constraint.is_none_or(|most| below <= most as usize)
            && is_understood
            && matches!(parsed.name_constraints(), Ok(None))
            && life.contains(&self.now)
            && may_sign_certificates(authority)
            && has_extended_usage(&parsed, purpose)
    }
}

fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed)
}

fn has_extended_usage(certificate: &X509Certificate<'_>, purpose: Purpose) -> bool {
    certificate.extended_key_usage().is_ok_and(|usage| {
        usage.is_none_or(|usage| match purpose {
            Purpose::Client => usage.value.any || usage.value.client_auth,
            Purpose::Server => usage.value.any || usage.value.server_auth,
        })
    })
}
