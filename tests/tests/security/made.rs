//! Certificates with any names, usages and dates, made without `openssl`.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::time::Duration;

use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, date_time_ymd,
};

pub(crate) const DAY: i64 = 24 * 60 * 60;
pub(crate) const PASSWORD: &str = "store-of-the-tests";

/// The content of a certificate that has not been signed yet.
#[derive(Clone)]
pub(crate) struct Draft(CertificateParams);

/// A key with its certificate, followed by those of the intermediate CAs.
pub(crate) struct Made {
    params: CertificateParams,
    key: KeyPair,
    chain: Vec<rcgen::Certificate>,
    is_root: bool,
}

/// A certificate for a year, with this common name and these DNS names or IP addresses.
pub(crate) fn draft(common_name: &str, names: &[&str]) -> Draft {
    let mut params =
        CertificateParams::new(names.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    Draft(params).valid(-DAY, 365 * DAY)
}

/// A CA for ten years.
pub(crate) fn authority(name: &str) -> Draft {
    let mut draft = draft(name, &[]).valid(-DAY, 3650 * DAY).key_usage(KeyUsagePurpose::KeyCertSign);
    draft.0.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    draft
}

impl Draft {
    /// Sets the validity period, in seconds from now.
    pub(crate) fn valid(mut self, from: i64, until: i64) -> Self {
        let now = net::tls::now_seconds();
        let at = |offset: i64| date_time_ymd(1970, 1, 1) + Duration::from_secs((now + offset).unsigned_abs());
        (self.0.not_before, self.0.not_after) = (at(from), at(until));
        self
    }

    /// Makes it expire on 2020-01-02.
    pub(crate) fn expired(mut self) -> Self {
        (self.0.not_before, self.0.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2020, 1, 2));
        self
    }

    /// Makes it begin on 2120-01-01.
    pub(crate) fn premature(mut self) -> Self {
        (self.0.not_before, self.0.not_after) = (date_time_ymd(2120, 1, 1), date_time_ymd(2121, 1, 1));
        self
    }

    pub(crate) fn key_usage(mut self, usage: KeyUsagePurpose) -> Self {
        self.0.key_usages = vec![usage];
        self
    }

    pub(crate) fn only_for(mut self, purpose: ExtendedKeyUsagePurpose) -> Self {
        self.0.extended_key_usages = vec![purpose];
        self
    }

    /// Lets a CA sign only names in this domain.
    pub(crate) fn limited_to(mut self, domain: &str) -> Self {
        let permitted_subtrees = vec![GeneralSubtree::DnsName(domain.to_owned())];
        self.0.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
        self
    }

    /// Lets a CA sign no other CAs.
    pub(crate) fn last_authority(mut self) -> Self {
        self.0.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        self
    }

    pub(crate) fn self_signed(self) -> Made {
        let key = KeyPair::generate().unwrap();
        Made { chain: vec![self.0.self_signed(&key).unwrap()], params: self.0, key, is_root: true }
    }

    pub(crate) fn signed_by(self, issuer: &Made) -> Made {
        let key = KeyPair::generate().unwrap();
        let mut chain =
            vec![self.0.signed_by(&key, &Issuer::from_params(&issuer.params, &issuer.key)).unwrap()];
        chain.extend(issuer.chain.iter().filter(|_| !issuer.is_root).cloned());
        Made { params: self.0, key, chain, is_root: false }
    }
}

impl Made {
    /// Leaves out the intermediate CAs.
    pub(crate) fn without_chain(mut self) -> Self {
        self.chain.truncate(1);
        self
    }

    pub(crate) fn chain_pem(&self) -> String {
        self.chain.iter().map(rcgen::Certificate::pem).collect()
    }

    pub(crate) fn key_pem(&self) -> String {
        self.key.serialize_pem()
    }

    /// A PEM keystore.
    pub(crate) fn pem(&self) -> String {
        self.key_pem() + &self.chain_pem()
    }
}

/// A PKCS12 keystore with these keys, in this order.
pub(crate) fn pkcs12(keys: &[Made]) -> Vec<u8> {
    let mut store = KeyStore::new();
    for (position, made) in keys.iter().enumerate() {
        let alias = format!("key-{position}");
        let key = PrivateKey::from_der(&made.key.serialize_der()).unwrap();
        let chain = made.chain.iter().map(|one| Certificate::from_der(one.der()).unwrap());
        store.add_entry(
            &alias,
            KeyStoreEntry::PrivateKeyChain(PrivateKeyChain::new(alias.as_str(), key, chain)),
        );
    }
    store.writer(PASSWORD).encryption_iterations(1).mac_iterations(1).write().unwrap()
}
