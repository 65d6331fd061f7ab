//! Checks the key usage extensions of certificates (RFC 5280, sections 4.2.1.3 and 4.2.1.12) the way Java
//! does.
//!
//! These checks are needed because rustls ignores `keyUsage` and does not recognize `anyExtendedKeyUsage`.

use rustls_pki_types::{CertificateDer, TrustAnchor};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};

use crate::old_certificate::{Algorithms, has_signed_certificate, is_issued_by};

/// The maximum number of intermediate CAs in a chain. rustls has the same limit.
const MAX_INTERMEDIATES: usize = 6;

/// The side of a connection that presents a certificate.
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
/// A message that says why the certificate is unsuitable.
pub fn check_purpose(certificate: &[u8], purpose: Purpose) -> Result<(), &'static str> {
    let parsed = parse(certificate).ok_or("the certificate cannot be read")?;

    // Every supported cipher suite signs the handshake with the certificate's key, so `keyUsage` must allow
    // signatures. A certificate without `keyUsage` is unrestricted.
    if !parsed.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.digital_signature())) {
        return Err("the keyUsage of the certificate lacks digitalSignature");
    }

    // Java also enforces the legacy Netscape certificate type, if there is one.
    let is_other_type =
        parsed.extensions().iter().any(|extension| match (extension.parsed_extension(), purpose) {
            (ParsedExtension::NSCertType(kind), Purpose::Client) => !kind.ssl_client(),
            (ParsedExtension::NSCertType(kind), Purpose::Server) => !kind.ssl_server(),
            _ => false,
        });
    if is_other_type {
        return Err("the nsCertType of the certificate is for another purpose");
    }

    if has_extended_usage(&parsed, purpose) {
        return Ok(());
    }
    match purpose {
        Purpose::Client => Err("the extendedKeyUsage of the certificate lacks clientAuth"),
        Purpose::Server => Err("the extendedKeyUsage of the certificate lacks serverAuth"),
    }
}

/// Whether a certificate's `keyUsage` is absent or includes `keyCertSign`.
pub fn may_sign_certificates(certificate: &[u8]) -> bool {
    parse(certificate).is_some_and(|parsed| {
        parsed.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()))
    })
}

/// A fallback validator for certificate chains that rustls rejects because of their extended key usage, such
/// as those with `anyExtendedKeyUsage`. CAs with name constraints are rejected, because this code does not
/// evaluate the constraints.
pub struct Chain<'a> {
    /// The intermediate CAs that the peer presented, each followed by its issuer.
    pub intermediates: &'a [CertificateDer<'a>],
    /// The CAs of the truststore.
    pub roots: &'a [TrustAnchor<'a>],
    /// The accepted signature algorithms.
    pub algorithms: Algorithms<'a>,
    /// The current time, in seconds since the Unix epoch.
    pub now: i64,
}

impl Chain<'_> {
    /// Whether a valid chain of signatures leads from `certificate` to the truststore. The caller must check
    /// the validity period and the extensions of `certificate` itself.
    pub fn vouches_for(&self, certificate: &[u8], purpose: Purpose) -> bool {
        // Walk up the chain until a certificate is signed by a trusted root. Any later intermediates are
        // ignored.
        let mut current = certificate;
        for (intermediates_below, issuer) in self.intermediates.iter().take(MAX_INTERMEDIATES).enumerate() {
            if self.is_signed_by_root(current) {
                return true;
            }

            // Otherwise the next intermediate must be a valid CA that has signed the current certificate.
            if !self.may_issue(issuer, intermediates_below, purpose)
                || !has_signed_certificate(issuer, current, self.algorithms)
            {
                return false;
            }
            current = issuer;
        }

        self.is_signed_by_root(current)
    }

    fn is_signed_by_root(&self, certificate: &[u8]) -> bool {
        self.roots.iter().any(|root| is_issued_by(certificate, root, self.algorithms))
    }

    /// Whether `authority` is a valid intermediate CA. `intermediates_below` is the number of other
    /// intermediates between it and the peer's own certificate.
    fn may_issue(&self, authority: &[u8], intermediates_below: usize, purpose: Purpose) -> bool {
        let Some(parsed) = parse(authority) else { return false };

        // The basic constraints must mark it as a CA, and allow a path of this length.
        let Ok(Some(constraints)) = parsed.basic_constraints() else { return false };
        if !constraints.value.ca {
            return false;
        }
        if constraints.value.path_len_constraint.is_some_and(|max| intermediates_below > max as usize) {
            return false;
        }

        // RFC 5280 requires rejecting a certificate with a critical extension that the validator does not
        // process.
        let has_unchecked_critical_extension = parsed.extensions().iter().any(|extension| {
            let is_checked = matches!(
                extension.parsed_extension(),
                ParsedExtension::BasicConstraints(_)
                    | ParsedExtension::KeyUsage(_)
                    | ParsedExtension::ExtendedKeyUsage(_)
            );
            extension.critical && !is_checked
        });
        if has_unchecked_critical_extension {
            return false;
        }

        // Name constraints are not evaluated, so they are rejected even if they are not marked as critical.
        if !matches!(parsed.name_constraints(), Ok(None)) {
            return false;
        }

        let validity = parsed.validity().not_before.timestamp()..=parsed.validity().not_after.timestamp();
        if !validity.contains(&self.now) {
            return false;
        }

        may_sign_certificates(authority) && has_extended_usage(&parsed, purpose)
    }
}

fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed)
}

/// Whether `extendedKeyUsage` is absent, or allows this purpose or any purpose.
fn has_extended_usage(certificate: &X509Certificate<'_>, purpose: Purpose) -> bool {
    certificate.extended_key_usage().is_ok_and(|usage| {
        usage.is_none_or(|usage| match purpose {
            Purpose::Client => usage.value.any || usage.value.client_auth,
            Purpose::Server => usage.value.any || usage.value.server_auth,
        })
    })
}
