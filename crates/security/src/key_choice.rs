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
    /// The CAs of the chain that lead up from it. A bundle may have others, which no peer looks at.
    authorities: Vec<Lifetime>,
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
        let own = chain.first()?;
        let parsed = chain.iter().filter_map(|one| X509Certificate::from_der(one).ok());
        Some(Self {
            own: Lifetime::of(own)?,
            authorities: issuers_in(chain),
            issuers: parsed.map(|(_, one)| one.issuer().as_raw().to_vec()).collect(),
            names: HostNames::of(own),
            purpose,
            suits_purpose: check_purpose(own, purpose).is_ok(),
        })
    }

    /// The certificates that must be valid for the key to work.
    pub fn chain(&self) -> impl Iterator<Item = &Lifetime> {
        std::iter::once(&self.own).chain(&self.authorities)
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
        self.covers(other) && self.own.is_valid(other.own.not_after + 1)
    }

    /// Whether this key can stand in for `other`.
    pub fn covers(&self, other: &Self) -> bool {
        // A client is known by its subject, and a server by its host names.
        let has_same_identity = match self.purpose {
            Purpose::Client => self.own.subject == other.own.subject,
            Purpose::Server => self.names.includes(&other.names),
        };
        has_same_identity && self.suits_purpose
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

/// The issuer of the first certificate, the issuer of that one, and so on. Of several with one name, the one
/// that lasts longest.
fn issuers_in(chain: &[CertificateDer<'_>]) -> Vec<Lifetime> {
    let parsed =
        chain.iter().filter_map(|one| Some((X509Certificate::from_der(one).ok()?.1, Lifetime::of(one)?)));
    let mut unused = Vec::from_iter(parsed);
    let mut issuers = Vec::new();
    let Some(mut wanted) = unused.first().map(|(own, _)| own.issuer().as_raw().to_vec()) else {
        return issuers;
    };
    unused.remove(0);

    loop {
        let named = unused.extract_if(.., |(one, _)| one.subject().as_raw() == wanted);
        let Some((issuer, lifetime)) = named.max_by_key(|(_, lifetime)| lifetime.not_after) else {
            return issuers;
        };
        wanted = issuer.issuer().as_raw().to_vec();
        issuers.push(lifetime);
    }
}
