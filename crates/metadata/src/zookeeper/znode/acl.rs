//! `/kafka-acl/<Type>/<name>` and `/kafka-acl-extended/prefixed/<Type>/<name>`: the ACLs of a resource, and
//! the notifications that tell all brokers to read them again.
//!
//! Resource types, pattern types, operations and permissions use the same numeric codes as
//! `AccessControlEntryRecord`.

use bytes::Bytes;
use protocol::Principal;
use protocol::acl::{Operation, Permission, WILDCARD};
use protocol::records::AccessControlEntryRecord;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{ZnodeError, from_json, to_json, utf8};
use crate::image::MetadataImage;

const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const KIND: &str = "list of ACLs";

/// For each resource type: its numeric code, its name in znode paths, and its name in change notifications.
const RESOURCE_TYPES: [(i8, &str, &str); 6] = [
    (2, "Topic", "TOPIC"),
    (3, "Group", "GROUP"),
    (4, "Cluster", "CLUSTER"),
    (5, "TransactionalId", "TRANSACTIONAL_ID"),
    (6, "DelegationToken", "DELEGATION_TOKEN"),
    (7, "User", "USER"),
];

const OPERATIONS: [(i8, &str); 14] = [
    (2, "All"),
    (3, "Read"),
    (4, "Write"),
    (5, "Create"),
    (6, "Delete"),
    (7, "Alter"),
    (8, "Describe"),
    (9, "ClusterAction"),
    (10, "DescribeConfigs"),
    (11, "AlterConfigs"),
    (12, "IdempotentWrite"),
    (13, "CreateTokens"),
    (14, "DescribeTokens"),
    (15, "TwoPhaseCommit"),
];

const PERMISSIONS: [(i8, &str); 2] = [(2, "Deny"), (3, "Allow")];

/// A resource pattern, which selects the resources that an ACL applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourcePattern {
    /// 2 topic, 3 group, 4 cluster, 5 transactional id, 6 delegation token, 7 user.
    pub resource_type: i8,
    /// 3 literal, 4 prefixed.
    pub pattern_type: i8,
    /// The resource name, or the name prefix for a prefixed pattern. `*` matches all names.
    pub name: String,
}

impl ResourcePattern {
    /// Returns the path of this pattern's ACL znode, or `None` if Kafka 3.9 does not know the resource type
    /// or pattern type. The resource name is not URL-encoded.
    pub fn path(&self) -> Option<String> {
        let (_, kind, _) = RESOURCE_TYPES.iter().find(|(code, ..)| *code == self.resource_type)?;
        match self.pattern_type {
            LITERAL => Some(format!("/kafka-acl/{kind}/{}", self.name)),
            PREFIXED => Some(format!("/kafka-acl-extended/prefixed/{kind}/{}", self.name)),
            _ => None,
        }
    }

    /// Parses the resource pattern from the path of an ACL znode. Returns `None` for any other path.
    pub fn parse(path: &str) -> Option<Self> {
        let literal = path.strip_prefix("/kafka-acl/").map(|rest| (LITERAL, rest));
        let prefixed = path.strip_prefix("/kafka-acl-extended/prefixed/").map(|rest| (PREFIXED, rest));
        let (pattern_type, rest) = literal.or(prefixed)?;
        let (kind, name) = rest.split_once('/')?;
        let (resource_type, ..) = RESOURCE_TYPES.iter().find(|(_, name, _)| *name == kind)?;
        Some(Self { resource_type: *resource_type, pattern_type, name: name.to_owned() })
    }
}

impl ResourcePattern {
    /// Returns the ACL's resource pattern.
    pub fn of(acl: &AccessControlEntryRecord) -> Self {
        let AccessControlEntryRecord { resource_type, pattern_type, resource_name, .. } = acl;
        Self { resource_type: *resource_type, pattern_type: *pattern_type, name: resource_name.clone() }
    }

    /// Returns the ACLs in `image` that have exactly this pattern. The lookup is by id, so the image's ACL
    /// ids must have been computed by [`AclEntry::to_record`].
    pub fn acls_in<'a>(
        &'a self,
        image: &'a MetadataImage,
    ) -> impl Iterator<Item = &'a AccessControlEntryRecord> {
        let prefix = self.id_prefix();
        let neighbours =
            image.acls.range(Uuid::from_u64_pair(prefix, 0)..=Uuid::from_u64_pair(prefix, u64::MAX));
        neighbours.map(|(_, acl)| &**acl).filter(|acl| Self::of(acl) == *self)
    }

    /// Returns the upper 64 bits of every ACL id for this pattern. The common prefix keeps these ACLs
    /// adjacent in the image.
    fn id_prefix(&self) -> u64 {
        hash_of(self).as_u64_pair().0
    }
}

fn hash_of(content: &impl std::fmt::Debug) -> Uuid {
    Uuid::new_v5(&Uuid::nil(), format!("{content:?}").as_bytes())
}

/// One ACL of a resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclEntry {
    /// The principal as `Type:name`.
    pub principal: String,
    /// 2 deny, 3 allow.
    pub permission_type: i8,
    /// The host; `*` for any host.
    pub host: String,
    /// 2 all, 3 read, 4 write, and so on.
    pub operation: i8,
}

impl AclEntry {
    /// Converts an ACL record to an entry of its resource's ACL znode.
    pub fn of(acl: &AccessControlEntryRecord) -> Self {
        Self {
            principal: acl.principal.clone(),
            permission_type: acl.permission_type,
            host: acl.host.clone(),
            operation: acl.operation,
        }
    }

    /// Converts this entry to an ACL record. ZooKeeper does not store ACL ids, so the id is computed from the
    /// content.
    pub fn to_record(&self, pattern: &ResourcePattern) -> AccessControlEntryRecord {
        AccessControlEntryRecord {
            id: Uuid::from_u64_pair(pattern.id_prefix(), hash_of(&(pattern, self)).as_u64_pair().1),
            resource_type: pattern.resource_type,
            resource_name: pattern.name.clone(),
            pattern_type: pattern.pattern_type,
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: self.operation,
            permission_type: self.permission_type,
        }
    }
}

/// The ACLs of a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclsZnode(pub Vec<AclEntry>);

#[derive(Serialize, Deserialize)]
struct Acls {
    acls: Vec<Acl>,
    version: i32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Acl {
    principal: String,
    permission_type: String,
    host: String,
    operation: String,
}

fn name(table: &[(i8, &str)], code: i8) -> String {
    table.iter().find(|(known, _)| *known == code).map_or("Unknown", |(_, name)| name).to_owned()
}

/// Looks up the numeric code for `name`. As in Kafka, the name may also be in upper case.
fn code(table: &[(i8, &str)], name: &str) -> Result<i8, ZnodeError> {
    let is_upper_case = !name.contains(char::is_lowercase);
    let known =
        table.iter().find(|(_, known)| *known == name || (is_upper_case && known.eq_ignore_ascii_case(name)));
    known.map(|(code, _)| *code).ok_or_else(|| ZnodeError::new(KIND, format!("unknown value {name:?}")))
}

impl AclsZnode {
    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        let acls = self.0.iter().map(|entry| Acl {
            principal: entry.principal.clone(),
            permission_type: name(&PERMISSIONS, entry.permission_type),
            host: entry.host.clone(),
            operation: name(&OPERATIONS, entry.operation),
        });
        to_json(&Acls { acls: acls.collect(), version: 1 })
    }

    /// Decodes the data of the znode. No data means no ACLs.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        if data.is_empty() {
            return Ok(Self::default());
        }
        Acl::list(data)?.iter().map(Acl::entry).collect::<Result<_, _>>().map(Self)
    }

    /// Returns the substitute ACLs for a damaged znode. Readable entries are kept, and invalid Allow entries
    /// are dropped. Any other invalid entry denies all operations to its principal, or to all users if the
    /// principal is invalid too.
    pub fn strictest_reading(data: &[u8]) -> Self {
        const EVERYBODY: &str = "User:*";
        let deny = |principal: &str| AclEntry {
            principal: principal.to_owned(),
            permission_type: Permission::Deny.code(),
            host: WILDCARD.to_owned(),
            operation: Operation::All.code(),
        };

        let mut entries = Vec::new();
        for acl in Acl::list(data).unwrap_or_default() {
            match acl.entry() {
                Ok(entry) => entries.push(entry),
                Err(_) if acl.permission_type.eq_ignore_ascii_case("Allow") => {}
                Err(_) if Principal::parse(&acl.principal).is_some() => entries.push(deny(&acl.principal)),
                Err(_) => entries.push(deny(EVERYBODY)),
            }
        }

        // Never return an empty list, because `allow.everyone.if.no.acl.found` could then grant access to
        // everyone.
        if entries.is_empty() {
            entries.push(deny(EVERYBODY));
        }
        Self(entries)
    }
}

impl Acl {
    fn list(data: &[u8]) -> Result<Vec<Self>, ZnodeError> {
        let json: Acls = from_json(KIND, data)?;
        if json.version != 1 {
            return Err(ZnodeError::new(KIND, format!("unknown version {}", json.version)));
        }
        Ok(json.acls)
    }

    fn entry(&self) -> Result<AclEntry, ZnodeError> {
        if !self.principal.contains(':') {
            return Err(ZnodeError::new(KIND, format!("the principal {:?} has no type", self.principal)));
        }
        Ok(AclEntry {
            principal: self.principal.clone(),
            permission_type: code(&PERMISSIONS, &self.permission_type)?,
            host: self.host.clone(),
            operation: code(&OPERATIONS, &self.operation)?,
        })
    }
}

/// A notification that the ACLs of a resource pattern have changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclChange(pub ResourcePattern);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ExtendedChange {
    version: i32,
    resource_type: String,
    name: String,
    pattern_type: String,
}

const LITERAL_CHANGE: &str = "/kafka-acl-changes/acl_changes_";
const EXTENDED_CHANGE: &str = "/kafka-acl-extended-changes/acl_changes_";

impl AclChange {
    /// Returns the path prefix, to which ZooKeeper appends a sequence number.
    pub fn path(&self) -> &'static str {
        if self.0.pattern_type == LITERAL { LITERAL_CHANGE } else { EXTENDED_CHANGE }
    }

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        let ResourcePattern { resource_type, pattern_type, name } = &self.0;
        let kind = RESOURCE_TYPES.iter().find(|(code, ..)| code == resource_type);
        let kind = kind.map_or("UNKNOWN", |(.., name)| name);
        if *pattern_type == LITERAL {
            return format!("{kind}:{name}").into();
        }
        to_json(&ExtendedChange {
            version: 1,
            resource_type: kind.to_owned(),
            name: name.clone(),
            pattern_type: "PREFIXED".to_owned(),
        })
    }

    /// Decodes the data of the notification at `path`.
    pub fn decode(path: &str, data: &[u8]) -> Result<Self, ZnodeError> {
        const KIND: &str = "change of ACLs";
        let (pattern_type, kind, name) = if path.starts_with(EXTENDED_CHANGE) {
            let json: ExtendedChange = from_json(KIND, data)?;
            if (json.version, json.pattern_type.as_str()) != (1, "PREFIXED") {
                return Err(ZnodeError::new(KIND, format!("unknown pattern type {:?}", json.pattern_type)));
            }
            (PREFIXED, json.resource_type, json.name)
        } else {
            let text = utf8(KIND, data)?;
            let (kind, name) =
                text.split_once(':').ok_or_else(|| ZnodeError::new(KIND, "no resource type"))?;
            (LITERAL, kind.to_owned(), name.to_owned())
        };

        let known = RESOURCE_TYPES.iter().find(|(.., known)| known.eq_ignore_ascii_case(&kind));
        let (resource_type, ..) =
            *known.ok_or_else(|| ZnodeError::new(KIND, format!("unknown resource type {kind:?}")))?;
        Ok(Self(ResourcePattern { resource_type, pattern_type, name }))
    }
}
