//! Access control: client identities and znode ACLs.

use std::net::IpAddr;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::code::Code;
use crate::jute::{Malformed, Reader, Writer};

/// Permission to read the data and the names of the children.
pub(crate) const READ: i32 = 1;
/// Permission to change the data.
pub(crate) const WRITE: i32 = 2;
/// Permission to create children.
pub(crate) const CREATE: i32 = 4;
/// Permission to delete children.
pub(crate) const DELETE: i32 = 8;
/// Permission to change the ACL.
pub(crate) const ADMIN: i32 = 16;
/// All permissions.
pub(crate) const ALL: i32 = 31;

/// The identity of a client, or the clients that an ACL entry is for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Id {
    /// How the identity was proved: `world`, `ip`, `digest`, `auth` or `super`.
    pub(crate) scheme: String,
    /// The name within the scheme.
    pub(crate) id: String,
}

impl Id {
    /// An identity.
    pub(crate) fn new(scheme: &str, id: impl Into<String>) -> Self {
        Self { scheme: scheme.to_owned(), id: id.into() }
    }

    /// The identity that the address of a client gives it.
    pub(crate) fn of_address(address: IpAddr) -> Self {
        Self::new("ip", address.to_canonical().to_string())
    }

    /// The name without its secret part.
    pub(crate) fn user(&self) -> &str {
        match self.scheme.as_str() {
            "digest" => self.id.split(':').next().unwrap_or_default(),
            _ => &self.id,
        }
    }

    /// Whether the client has proved this identity with a password. The ACL scheme `auth` stands for such
    /// identities.
    fn is_authenticated(&self) -> bool {
        self.scheme == "digest"
    }

    /// Whether this is a valid id for an entry of an ACL.
    fn is_valid_in_acl(&self) -> bool {
        match self.scheme.as_str() {
            "world" => self.id == "anyone",
            "digest" => self.id.split(':').count() == 2,
            "ip" => Network::parse(&self.id).is_some(),
            _ => false,
        }
    }

    /// Whether an ACL entry with this id is for `client`.
    fn allows(&self, client: &Id) -> bool {
        match self.scheme.as_str() {
            scheme if scheme != client.scheme => false,
            "ip" => match (Network::parse(&self.id), client.id.parse()) {
                (Some(network), Ok(address)) => network.contains(address),
                _ => false,
            },
            _ => self.id == client.id,
        }
    }
}

/// An address with the number of leading bits that count.
struct Network {
    address: IpAddr,
    bits: u32,
}

impl Network {
    /// Reads `ADDRESS` or `ADDRESS/BITS`.
    fn parse(text: &str) -> Option<Self> {
        let (address, bits) =
            text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
        let address: IpAddr = address.parse().ok()?;
        let most = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.map_or(Some(most), |bits| bits.parse().ok().filter(|bits| *bits <= most))?;
        Some(Self { address, bits })
    }

    fn contains(&self, other: IpAddr) -> bool {
        let (own, other, width) = match (self.address, other) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits().into(), other.to_bits().into(), 32),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits(), other.to_bits(), 128),
            _ => return false,
        };
        let differing: u128 = own ^ other;
        differing.checked_shr(width - self.bits).unwrap_or(0) == 0
    }
}

/// An entry of an ACL.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Acl {
    /// The permissions, as a sum.
    pub(crate) permissions: i32,
    /// The clients that get them.
    pub(crate) id: Id,
}

impl Acl {
    /// Everybody gets these permissions.
    pub(crate) fn world(permissions: i32) -> Self {
        Self { permissions, id: Id::new("world", "anyone") }
    }

    /// Reads an entry. A null scheme or id becomes an empty text, which no ACL may have.
    pub(crate) fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        let permissions = reader.int()?;
        let scheme = reader.string()?;
        let id = reader.string()?;
        Ok(Self { permissions, id: Id { scheme: scheme.unwrap_or_default(), id: id.unwrap_or_default() } })
    }

    /// Writes an entry.
    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.int(self.permissions).string(&self.id.scheme).string(&self.id.id);
    }
}

/// Writes an ACL with its length.
pub(crate) fn write_all(acl: &[Acl], writer: &mut Writer) {
    writer.count(acl.len());
    for entry in acl {
        entry.write(writer);
    }
}

/// The identity of a client that sends `user:password` for the scheme `digest`.
pub(crate) fn digest(credentials: &[u8]) -> Id {
    let user = credentials.split(|byte| *byte == b':').next().unwrap_or_default();
    let hash = STANDARD.encode(sha1_smol::Sha1::from(credentials).digest().bytes());
    Id::new("digest", format!("{}:{hash}", String::from_utf8_lossy(user)))
}

/// Whether one of the client's identities has at least one of the `required` permissions.
pub(crate) fn is_allowed(acl: &[Acl], required: i32, client: &[Id]) -> bool {
    let is_for = |entry: &Acl| {
        entry.id.scheme == "world" || client.iter().any(|own| own.scheme == "super" || entry.id.allows(own))
    };
    let is_super = client.iter().any(|own| own.scheme == "super");
    is_super || acl.iter().any(|entry| entry.permissions & required != 0 && is_for(entry))
}

/// Checks the ACL of a request. The result is the ACL that the node gets: an entry of the scheme `auth`
/// becomes one entry for each proved identity of the client.
pub(crate) fn resolve(requested: Option<Vec<Acl>>, client: &[Id]) -> Result<Arc<[Acl]>, Code> {
    let mut resolved: Vec<Acl> = Vec::new();
    let mut add = |entry: Acl| {
        if !resolved.contains(&entry) {
            resolved.push(entry);
        }
    };
    for Acl { permissions, id } in requested.unwrap_or_default() {
        if id.scheme == "auth" {
            let mut own = client.iter().filter(|own| own.is_authenticated()).peekable();
            own.peek().ok_or(Code::InvalidAcl)?;
            own.for_each(|own| add(Acl { permissions, id: own.clone() }));
        } else if id.is_valid_in_acl() {
            add(Acl { permissions, id });
        } else {
            return Err(Code::InvalidAcl);
        }
    }
    if resolved.is_empty() { Err(Code::InvalidAcl) } else { Ok(resolved.into()) }
}

/// The ACL without the hashes of passwords, for clients that may read the node but not change its ACL.
pub(crate) fn without_secrets(acl: &[Acl]) -> Vec<Acl> {
    let hidden = |entry: &Acl| match entry.id.scheme.as_str() {
        "digest" => {
            Acl { permissions: entry.permissions, id: Id::new("digest", format!("{}:x", entry.id.user())) }
        }
        _ => entry.clone(),
    };
    acl.iter().map(hidden).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ip_acl_matches_the_addresses_in_its_cidr_range() {
        let of = |network: &str, client: &str| Id::new("ip", network).allows(&Id::new("ip", client));
        assert!(of("10.1.0.0/16", "10.1.2.3") && !of("10.1.0.0/16", "10.2.2.3"));
        assert!(of("10.1.2.3", "10.1.2.3") && !of("10.1.2.3", "10.1.2.4"));
        assert!(of("0.0.0.0/0", "1.2.3.4") && of("::/0", "::1") && !of("::/0", "1.2.3.4"));
        assert!(!Id::new("ip", "10.0.0.0/33").is_valid_in_acl() && !Id::new("ip", "here").is_valid_in_acl());
    }

    /// A super user is always allowed.
    #[test]
    fn acl_check_requires_a_matching_id_and_permission() {
        let acl = [Acl { permissions: READ, id: digest(b"ann:secret") }];
        assert!(is_allowed(&acl, READ, &[digest(b"ann:secret")]));
        assert!(!is_allowed(&acl, WRITE, &[digest(b"ann:secret")]));
        assert!(!is_allowed(&acl, READ, &[digest(b"ann:wrong")]));
        assert!(is_allowed(&acl, WRITE, &[Id::new("super", "")]));
        assert_eq!(without_secrets(&acl)[0].id.id, "ann:x");
    }
}
