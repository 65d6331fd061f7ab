//! The keys of a keystore, of which each handshake presents the best.
//!
//! The choice is made for each handshake, so that a renewed key takes over when the old one expires.
//!
//! Invariant: there is at least one key.

use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
#[cfg(feature = "server")]
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{Error, InconsistentKeys, SignatureScheme};
use security::key_choice::{Candidate, Wanted};
use security::key_usage::Purpose;
use security::lifetime::Lifetime;
use security::old_certificate::OldCertificate;
use security::stores::KeyEntry;

/// A certificate that this side depends on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CertificateInUse {
    /// Where it is stored.
    pub store: Store,
    /// Its subject and validity period.
    pub lifetime: Lifetime,
}

/// The store that a certificate comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Store {
    /// It is presented to peers, as this side's own certificate or in its chain.
    Keystore,
    /// It is the trusted CA that the chain leads to.
    Truststore,
}

impl Store {
    /// `keystore` or `truststore`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Keystore => "keystore",
            Self::Truststore => "truststore",
        }
    }
}

impl CertificateInUse {
    /// A phrase about the certificate, if it is invalid or about to expire.
    pub fn notice(&self, now: i64) -> Option<String> {
        let Self { store, lifetime } = self;
        lifetime.needs_attention(now).then(|| format!("the {}'s {}", store.name(), lifetime.describe(now)))
    }
}

/// The time by which certificates are judged, in seconds since the Unix epoch.
pub fn now_seconds() -> i64 {
    crate::wall_ms() / 1000
}

/// The usable keys of a keystore.
#[derive(Debug)]
pub(super) struct Keys(Vec<Key>);

#[derive(Debug)]
struct Key {
    certified: Arc<CertifiedKey>,
    candidate: Candidate,
    /// The CA in the truststore that its chain leads to.
    anchor: Option<Lifetime>,
}

impl Keys {
    /// Loads the keys. One of an unsupported type is an error only if no other key is usable.
    pub(super) fn load(
        entries: Vec<KeyEntry>,
        purpose: Purpose,
        provider: &CryptoProvider,
        trusted: &[CertificateDer<'_>],
    ) -> Result<Arc<Self>, String> {
        let load = |entry: KeyEntry| {
            let certified = certified(entry, provider)?;
            let candidate = Candidate::of(&certified.cert, purpose);
            let candidate = candidate.ok_or("the keystore's certificate cannot be read")?;
            Ok(Key { certified: Arc::new(certified), anchor: candidate.anchor(trusted), candidate })
        };

        let mut keys = Vec::new();
        let mut first_error = None;
        for entry in entries {
            match load(entry) {
                Ok(key) => keys.push(key),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }

        if keys.is_empty() {
            return Err(first_error.unwrap_or_else(|| "the keystore has no private key".to_owned()));
        }
        Ok(Arc::new(Self(keys)))
    }

    /// The best key, preferably one that can sign with one of the peer's `schemes`.
    fn best(&self, wanted: Wanted<'_>, schemes: &[SignatureScheme]) -> &Key {
        if let [only] = self.0.as_slice() {
            return only;
        }

        let now = now_seconds();
        let cannot_sign = |key: &Key| key.certified.key.choose_scheme(schemes).is_none();
        let best = self.0.iter().min_by_key(|key| (cannot_sign(key), key.candidate.flaws(wanted, now)));
        best.unwrap_or(&self.0[0])
    }

    /// The certificate for a peer without preferences.
    #[cfg(feature = "server")]
    pub(super) fn usual_certificate(&self) -> &[u8] {
        self.best(Wanted::default(), &[]).certified.cert.first().map_or(&[], |own| own)
    }

    /// The certificates whose end would be noticed. That leaves out a key for which a better one stands in, and one
    /// whose successor is already in the keystore.
    pub(super) fn in_use(&self) -> Vec<CertificateInUse> {
        let now = now_seconds();
        let flaws = |key: &Key| key.candidate.flaws(Wanted::default(), now);
        let is_replaced = |key: &Key| {
            self.0.iter().any(|other| flaws(other) < flaws(key) && other.candidate.covers(&key.candidate))
        };

        let mut found = Vec::new();
        for mut key in self.0.iter().filter(|key| !is_replaced(key)) {
            // Each successor expires later, so this ends.
            while key.candidate.own.not_after >= now
                && let Some(next) = self.0.iter().find(|next| next.candidate.succeeds(&key.candidate))
            {
                key = next;
            }

            let chain = || key.candidate.chain();
            let anchor = key.anchor.iter().filter(|anchor| chain().all(|one| one != *anchor));
            let held = |store| move |one: &Lifetime| CertificateInUse { store, lifetime: one.clone() };
            found.extend(chain().map(held(Store::Keystore)).chain(anchor.map(held(Store::Truststore))));
        }
        found
    }
}

impl ResolvesClientCert for Keys {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.best(Wanted { host: None, issuers }, schemes).certified.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[cfg(feature = "server")]
impl ResolvesServerCert for Keys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let wanted = Wanted { host: hello.server_name(), issuers: &[] };
        Some(self.best(wanted, hello.signature_schemes()).certified.clone())
    }
}

/// Loads a private key, and checks that it matches the certificate.
pub(super) fn certified(entry: KeyEntry, provider: &CryptoProvider) -> Result<CertifiedKey, String> {
    let unusable = |error: Error| format!("the keystore's private key cannot be used: {error}");
    let unknown = "the keystore's private key cannot be used: it must be RSA with 2048 to 8192 bits (not RSASSA-PSS), \
         EC with the curve P-256, P-384 or P-521, or Ed25519";
    let key = provider.key_provider.load_private_key(entry.key).map_err(|_| unknown)?;
    let own = CertifiedKey::new(entry.chain, key);
    match own.cert.first().and_then(|certificate| OldCertificate::parse(certificate)) {
        Some(old) if own.key.public_key().as_deref() == Some(old.public_key()) => {}
        Some(_) => return Err(unusable(InconsistentKeys::KeyMismatch.into())),
        None => own.keys_match().map_err(unusable)?,
    }
    Ok(own)
}
