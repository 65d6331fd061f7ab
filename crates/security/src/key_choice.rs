//! Chooses among the keys of a keystore, with the preferences of Java's PKIX key manager.
//!
//! From the most to the least important: an issuer that the peer has asked for, the key usage, the validity
//! period, and the host name that the client has asked for. Of equally good keys, the first one is used.

use rustls_pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::host_name::HostNames;
use crate::key_usage::{Purpose, check_purpose};
use crate::lifetime::Lifetime;

/// What the choice needs to know about the certificate chain of a key.
#[derive(Debug)]
pub struct Candidate {
    /// The key's own certificate.
    pub own: Lifetime,
    /// The rest of the chain.
    pub authorities: Vec<Lifetime>,
    /// The DER-encoded issuer of each certificate of the chain.
    issuers: Vec<Vec<u8>>,
    names: HostNames,
    purpose: Purpose,
    suits_purpose: bool,
}

/// What the peer has said about the certificate that it wants.
#[derive(Clone, Copy, Default)]
pub struct Wanted<'a> {
    /// The server name indication of a client.
    pub host: Option<&'a str>,
    /// The DER-encoded names of the CAs that a server trusts.
    pub issuers: &'a [&'a [u8]],
}

/// What speaks against a key. The key with the least value is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flaws {
    has_other_issuer: bool,
    has_other_purpose: bool,
    is_invalid: bool,
    has_other_name: bool,
    has_invalid_authority: bool,
}

impl Candidate {
    /// `None` if the first certificate is missing or cannot be parsed.
    pub fn of(chain: &[CertificateDer<'_>], purpose: Purpose) -> Option<Self> {
        let (own, authorities) = chain.split_first()?;
        let parsed = chain.iter().filter_map(|one| X509Certificate::from_der(one).ok());
        Some(Self {
            own: Lifetime::of(own)?,
            authorities: authorities.iter().filter_map(|one| Lifetime::of(one)).collect(),
            issuers: parsed.map(|(_, one)| one.issuer().as_raw().to_vec()).collect(),
            names: HostNames::of(own),
            purpose,
            suits_purpose: check_purpose(own, purpose).is_ok(),
        })
    }

    /// Judges the key at the time `now`, in seconds since the Unix epoch.
    pub fn flaws(&self, wanted: Wanted<'_>, now: i64) -> Flaws {
        Flaws {
            has_other_issuer: !self.issuers.iter().any(|issuer| wanted.issuers.contains(&issuer.as_slice())),
            has_other_purpose: !self.suits_purpose,
            is_invalid: !self.own.is_valid(now),
            has_other_name: wanted.host.is_some_and(|host| !self.names.matches(host)),
            has_invalid_authority: self.authorities.iter().any(|one| !one.is_valid(now)),
        }
    }

    /// Whether this key takes over without a gap when `other` expires.
    pub fn succeeds(&self, other: &Self) -> bool {
        // A client is known by its subject, and a server by its host names.
        let has_same_identity = match self.purpose {
            Purpose::Client => self.own.subject == other.own.subject,
            Purpose::Server => self.names.includes(&other.names),
        };
        has_same_identity && self.suits_purpose && self.own.is_valid(other.own.not_after + 1)
    }

    /// The CA among `trusted` that the chain leads to. Of several with its name, the one that lasts longest.
    pub fn anchor(&self, trusted: &[CertificateDer<'_>]) -> Option<Lifetime> {
        let is_issuer = |certificate: &&CertificateDer<'_>| {
            X509Certificate::from_der(certificate).is_ok_and(|(_, parsed)| {
                self.issuers.iter().any(|issuer| issuer == parsed.subject().as_raw())
            })
        };
        let anchors = trusted.iter().filter(is_issuer).filter_map(|one| Lifetime::of(one));
        anchors.max_by_key(|anchor| anchor.not_after)
    }
}
