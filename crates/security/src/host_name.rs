//! Decides whether a certificate is for a host, by the rules of Java's HTTPS endpoint identification.
//!
//! - An IP address must be a subject alternative name of that type.
//! - A host name must match a DNS name, or the most specific common name if there is no DNS name.
//! - Only the first label can have wildcards, and at least one label must follow it. So `*.kafka-headless`
//!   and `kafka-*.example.test` are valid, although browsers reject both.
//!
//! Unlike Java, this does not convert a common name in Unicode to Punycode. Nor does it look for wildcards on
//! public suffixes, which Java rejects only from the public CAs, and those may not issue them.

use std::net::IpAddr;

use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

const MAX_LABEL_BYTES: usize = 63;

/// The names that a certificate is for.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct HostNames {
    /// The DNS names, which can have wildcards.
    patterns: Vec<String>,
    addresses: Vec<IpAddr>,
    /// `None` if the certificate has a DNS name.
    common_name: Option<String>,
}

impl HostNames {
    /// Reads the names. A certificate that cannot be parsed has none.
    pub fn of(certificate: &[u8]) -> Self {
        let mut names = Self::default();
        let Ok((_, parsed)) = X509Certificate::from_der(certificate) else { return names };
        let Ok(extension) = parsed.subject_alternative_name() else { return names };

        // A name that cannot be read may be a DNS name, so it also rules out the common name.
        let mut has_unreadable = false;
        for name in extension.iter().flat_map(|extension| &extension.value.general_names) {
            match name {
                GeneralName::DNSName(pattern) => names.patterns.push((*pattern).to_owned()),
                GeneralName::IPAddress(bytes) => names.addresses.extend(address(bytes)),
                GeneralName::Invalid(..) => has_unreadable = true,
                _ => {}
            }
        }

        if names.patterns.is_empty() && !has_unreadable {
            let last = parsed.subject().iter_common_name().last();
            names.common_name = last.and_then(|name| name.as_str().ok()).map(str::to_owned);
        }
        names
    }

    /// Whether the subject's common name stands in for a DNS name.
    pub fn has_common_name(&self) -> bool {
        self.common_name.is_some()
    }

    /// Keeps only the subject alternative names.
    #[must_use]
    pub fn without_common_name(self) -> Self {
        Self { common_name: None, ..self }
    }

    /// Whether the certificate is for this host name or IP address.
    pub fn matches(&self, host: &str) -> bool {
        if let Ok(address) = host.parse::<IpAddr>() {
            return self.addresses.contains(&address.to_canonical());
        }

        let host = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
        let mut patterns = self.patterns.iter().chain(&self.common_name);
        is_host_name(&host) && patterns.any(|pattern| matches_pattern(&pattern.to_ascii_lowercase(), &host))
    }

    /// Whether this has every name of `other`.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        let own: Vec<String> = self.list();
        other.list().iter().all(|name| own.contains(name))
    }

    /// All names, for a message. Control characters are escaped, because a peer has chosen the names.
    pub fn list(&self) -> Vec<String> {
        let patterns = self.patterns.iter().chain(&self.common_name);
        let patterns = patterns.map(|pattern| pattern.escape_debug().to_string());
        patterns.chain(self.addresses.iter().map(IpAddr::to_string)).collect()
    }
}

/// Whether every label consists of letters, digits and inner hyphens. No certificate matches any other name,
/// such as one with an underscore.
pub fn is_host_name(name: &str) -> bool {
    name.strip_suffix('.').unwrap_or(name).split('.').all(|label| {
        let has_valid_characters = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let has_outer_hyphen = label.starts_with('-') || label.ends_with('-');
        (1..=MAX_LABEL_BYTES).contains(&label.len()) && has_valid_characters && !has_outer_hyphen
    })
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let address = short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
    address.ok().map(|address| address.to_canonical())
}

/// Both arguments are in lower case, and `host` is a valid host name.
fn matches_pattern(pattern: &str, host: &str) -> bool {
    if pattern == host {
        return true;
    }

    let Some((wildcard, domain)) = pattern.split_once('.') else { return false };
    let Some((label, host_domain)) = host.split_once('.') else { return false };

    // A part of a Punycode label says nothing about the name that it encodes.
    let splits_punycode = label.starts_with("xn--") && wildcard != "*";
    domain == host_domain && !splits_punycode && matches_label(wildcard, label)
}

/// Each `*` stands for any number of characters, including none.
fn matches_label(wildcard: &str, label: &str) -> bool {
    let Some((start, others)) = wildcard.split_once('*') else { return false };
    let (middle, end) = others.rsplit_once('*').unwrap_or(("", others));

    let rest = label.strip_prefix(start);
    let rest = middle.split('*').fold(rest, |rest, part| Some(rest?.split_once(part)?.1));
    rest.is_some_and(|rest| rest.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_a_wildcard_label_match_in_order_and_do_not_overlap() {
        assert!(matches_label("a*b*c", "abc") && matches_label("a*b*c", "a-b-b-c"));
        assert!(!matches_label("a*b*c", "acb") && !matches_label("ab*ba", "aba"));
    }
}
