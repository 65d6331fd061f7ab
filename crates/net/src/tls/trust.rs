//! Validates peer certificates. The rules are those of rustls, with these additions from Java:
//!
//! - A certificate that is itself in the truststore is trusted, even if it is marked as a CA.
//!   `openssl req -x509` creates such certificates, and many setups use them for servers and clients. Only a
//!   CA may sign other certificates.
//! - Host names are matched by [`security::host_name`], unless `ssl.endpoint.identification.algorithm`
//!   disables that.
//! - A version 1 certificate is trusted if the truststore contains it or the CA that signed it.
//! - Key usages are enforced: `keyCertSign` for CAs, and `digitalSignature` for the peer.
//!   `anyExtendedKeyUsage` is accepted.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
#[cfg(feature = "server")]
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};
use security::host_name::{HostNames, is_host_name};
use security::key_usage::{Chain, Purpose, check_purpose, may_sign_certificates};
use security::lifetime::Lifetime;
use security::old_certificate::{OldCertificate, limits_names};

use super::cause;

/// The certificates of a truststore.
#[derive(Clone, Debug)]
pub(super) struct Trusted {
    /// The certificates that are CAs.
    pub(super) roots: Arc<RootCertStore>,
    pub(super) certificates: Arc<[CertificateDer<'static>]>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl Trusted {
    /// Checks the issuer, validity period and key usage of a certificate. `verify_with_rustls` runs the
    /// standard validation, and is given only the intermediates that may sign certificates.
    fn check(
        &self,
        (certificate, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        purpose: Purpose,
        now: UnixTime,
        verify_with_rustls: impl FnOnce(&[CertificateDer<'_>]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let checked = self.validate((certificate, intermediates), purpose, now, verify_with_rustls);
        checked.inspect_err(|error| {
            let chain = intermediates.iter().map(AsRef::as_ref);
            cause::note(
                error,
                std::iter::once(certificate.as_ref()).chain(chain),
                now.as_secs().cast_signed(),
            );
        })
    }

    fn validate(
        &self,
        (certificate, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        purpose: Purpose,
        now: UnixTime,
        verify_with_rustls: impl FnOnce(&[CertificateDer<'_>]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let is_in_store = self.certificates.iter().any(|ours| ours.as_ref() == certificate.as_ref());
        let is_trusted = match OldCertificate::parse(certificate) {
            _ if is_in_store => true,
            Some(old) => self.roots.roots.iter().any(|root| old.is_issued_by(root, self.algorithms.all)),
            None => {
                check_purpose(certificate, purpose).map_err(certificate_error)?;

                // rustls ignores keyUsage, so give it only the intermediates that may sign certificates
                // (keyCertSign).
                let signers: Vec<_> =
                    intermediates.iter().filter(|one| may_sign_certificates(one)).cloned().collect();
                let chain = Chain {
                    intermediates,
                    roots: &self.roots.roots,
                    algorithms: self.algorithms.all,
                    now: now.as_secs().cast_signed(),
                };

                match verify_with_rustls(&signers) {
                    // rustls rejects anyExtendedKeyUsage. It checks the extended key usage after the
                    // certificate's other properties, so only the chain remains to be validated.
                    Err(Error::InvalidCertificate(
                        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. },
                    )) if chain.vouches_for(certificate, purpose) => true,
                    Err(_) if signers.len() < intermediates.len() => {
                        return Err(certificate_error(
                            "the keyUsage of a CA in the certificate chain lacks keyCertSign",
                        ));
                    }
                    checked => return checked,
                }
            }
        };

        // These certificates were not validated by rustls, so their validity period is checked here.
        let Lifetime { not_before, not_after, .. } =
            Lifetime::of(certificate).ok_or(CertificateError::BadEncoding)?;
        match now.as_secs().cast_signed() {
            now if now < not_before => Err(CertificateError::NotValidYet.into()),
            now if now > not_after => Err(CertificateError::Expired.into()),
            _ if is_trusted => Ok(()),
            _ => Err(CertificateError::UnknownIssuer.into()),
        }
    }

    fn tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(old) = OldCertificate::parse(certificate) else {
            return verify_tls12_signature(message, certificate, signature, &self.algorithms);
        };
        let named = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signature.scheme);
        match named.is_some_and(|(_, algorithms)| old.has_signed(message, signature.signature(), algorithms))
        {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.algorithms;
        match OldCertificate::parse(certificate) {
            Some(old) => {
                verify_tls13_signature_with_raw_key(message, &old.public_key().into(), signature, algorithms)
            }
            None => verify_tls13_signature(message, certificate, signature, algorithms),
        }
    }
}

fn certificate_error(reason: &'static str) -> Error {
    let reason: Box<dyn std::error::Error + Send + Sync> = reason.into();
    CertificateError::Other(OtherError(reason.into())).into()
}

/// Validates server certificates.
#[derive(Debug)]
pub(super) struct ServerTrust {
    pub(super) trusted: Trusted,
    pub(super) checks_name: bool,
    pub(super) accepts_any_server: bool,
}

impl ServerTrust {
    fn check_name(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        // rustls checks name constraints only against the subject alternative names. The common name is
        // therefore accepted only if no CA has such constraints.
        let has_constraints = || {
            self.trusted.roots.roots.iter().any(|authority| authority.name_constraints.is_some())
                || intermediates.iter().any(|authority| limits_names(authority))
        };
        let mut names = HostNames::of(certificate);
        if names.has_common_name() && has_constraints() {
            names = names.without_common_name();
        }

        let host = name.to_str();
        if names.matches(&host) {
            return Ok(());
        }

        // Such a name may well be in the certificate, so a list of the names would only confuse.
        if matches!(name, ServerName::DnsName(_)) && !is_host_name(&host) {
            return Err(certificate_error(
                "as in Java, no certificate matches a host name with other characters than letters, digits and hyphens",
            ));
        }
        Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented: names.list() }
            .into())
    }
}

impl ServerCertVerifier for ServerTrust {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts_any_server {
            return Ok(ServerCertVerified::assertion());
        }

        let (roots, algorithms) = (&self.trusted.roots, self.trusted.algorithms.all);
        self.trusted.check((certificate, intermediates), Purpose::Server, now, |signers| {
            let parsed = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, signers, now, algorithms)
        })?;
        if self.checks_name {
            self.check_name(certificate, intermediates, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trusted.tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trusted.tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trusted.algorithms.supported_schemes()
    }
}

/// Validates client certificates.
#[derive(Debug)]
#[cfg(feature = "server")]
pub(super) struct ClientTrust {
    pub(super) trusted: Trusted,
    pub(super) is_required: bool,
    /// The subjects of all certificates in the truststore. Clients use them to choose a certificate.
    pub(super) hints: Vec<rustls::DistinguishedName>,
    /// The standard verifier of rustls, or `None` if the truststore has no CA.
    pub(super) usual: Option<Arc<dyn ClientCertVerifier>>,
}

#[cfg(feature = "server")]
impl ClientCertVerifier for ClientTrust {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[rustls::DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let usual = |signers: &[CertificateDer<'_>]| {
            let usual = self.usual.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            usual.verify_client_cert(certificate, signers, now).map(drop)
        };
        self.trusted.check((certificate, intermediates), Purpose::Client, now, usual)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trusted.tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trusted.tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trusted.algorithms.supported_schemes()
    }
}
