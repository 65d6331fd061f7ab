//! The znodes below `/config` hold configs, quotas and SCRAM credentials. A notification in
//! `/config/changes/config_change_…` tells all brokers to reread one of these znodes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::ordered::Ordered;
use super::{ZnodeError, from_json, sanitized, to_json};
use crate::image::{ConfigResource, QuotaEntity, resource_type};

/// The znode name of the cluster-wide default broker config.
const DEFAULT_BROKER: &str = "<default>";

/// An entity that has a config znode.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigEntity {
    /// A topic, a broker, or the cluster-wide broker default.
    Resource(ConfigResource),
    /// A quota entity: a user, a client id, a (user, client id) pair, or an IP address. A user's znode also
    /// holds SCRAM credentials.
    Client(QuotaEntity),
}

impl ConfigEntity {
    /// Returns the path below `/config/`, such as `users/ann/clients/<default>`, or `None` if this type of
    /// entity is not stored in ZooKeeper.
    pub fn entity_path(&self) -> Option<String> {
        match self {
            Self::Resource(resource) => match resource.kind {
                resource_type::TOPIC => Some(format!("topics/{}", resource.name)),
                resource_type::BROKER if resource.name.is_empty() => {
                    Some(format!("brokers/{DEFAULT_BROKER}"))
                }
                resource_type::BROKER => Some(format!("brokers/{}", resource.name)),
                _ => None,
            },
            Self::Client(entity) => {
                let name = |at: usize| sanitized::entity(entity.parts()[at].1.as_deref());
                let kinds: Vec<&str> = entity.parts().iter().map(|(kind, _)| kind.as_str()).collect();
                match kinds.as_slice() {
                    ["user"] => Some(format!("users/{}", name(0))),
                    ["client-id"] => Some(format!("clients/{}", name(0))),
                    ["client-id", "user"] => Some(format!("users/{}/clients/{}", name(1), name(0))),
                    ["ip"] => Some(format!("ips/{}", name(0))),
                    _ => None,
                }
            }
        }
    }

    /// Returns the absolute path of the entity's config znode.
    pub fn path(&self) -> Option<String> {
        self.entity_path().map(|path| format!("/config/{path}"))
    }

    /// Parses a path relative to `/config/`. Returns `None` if the path does not identify an entity, as with
    /// the intermediate znode `users/ann/clients`.
    pub fn parse(entity_path: &str) -> Option<Self> {
        let part = |kind: &str, name: &str| Some((kind.to_owned(), sanitized::parse_entity(name)?));
        let parts: Vec<&str> = entity_path.split('/').collect();
        let parts = match parts.as_slice() {
            ["topics", name] => return Some(Self::Resource(ConfigResource::topic(*name))),
            ["brokers", name] => {
                let name = if *name == DEFAULT_BROKER { "" } else { *name }.to_owned();
                return Some(Self::Resource(ConfigResource { kind: resource_type::BROKER, name }));
            }
            ["users", user] => vec![part("user", user)?],
            ["users", user, "clients", client] => vec![part("user", user)?, part("client-id", client)?],
            ["clients", client] => vec![part("client-id", client)?],
            ["ips", ip] => vec![part("ip", ip)?],
            _ => return None,
        };
        Some(Self::Client(QuotaEntity::new(parts)))
    }
}

/// The data of `/config/<type>/<name>`: the keys and values of the entity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigZnode(pub Vec<(String, String)>);

#[derive(Serialize, Deserialize)]
struct Config {
    #[serde(default)]
    version: i32,
    #[serde(default)]
    config: Ordered<String, String>,
}

impl ConfigZnode {
    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        to_json(&Config { version: 1, config: Ordered(self.0.clone()) })
    }

    /// Decodes the znode's data. Empty data yields an empty config.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        if data.is_empty() {
            return Ok(Self::default());
        }
        from_json("configuration", data).map(|json: Config| Self(json.config.0))
    }

    /// Decodes like [`Self::decode`], but requires the `config` object, which Kafka writes even for an empty
    /// config.
    pub fn decode_complete(data: &[u8]) -> Result<Self, ZnodeError> {
        #[derive(Deserialize)]
        struct Complete {
            config: Ordered<String, String>,
        }
        from_json("configuration", data).map(|json: Complete| Self(json.config.0))
    }

    /// Recovers the properties that have string values from a damaged znode. The result is empty if the data
    /// is not valid JSON.
    pub fn readable_part(data: &[u8]) -> Self {
        let json: serde_json::Value = serde_json::from_slice(data).unwrap_or_default();
        let values = json["config"].as_object().into_iter().flatten();
        Self(values.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect())
    }
}

/// The data of a notification: the path of the changed entity below `/config/`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChange {
    /// The path below `/config/`, such as `topics/T`. Parse it with [`ConfigEntity::parse`].
    pub entity_path: String,
}

#[derive(Serialize)]
struct Change<'a> {
    version: i32,
    entity_path: &'a str,
}

#[derive(Deserialize)]
struct AnyChange {
    version: i32,
    entity_path: Option<String>,
    // Version 1 (before Kafka 0.10.1) has these two fields instead of `entity_path`.
    entity_type: Option<String>,
    entity_name: Option<String>,
}

impl ConfigChange {
    /// The path prefix, to which ZooKeeper appends a sequence number.
    pub const PATH: &str = "/config/changes/config_change_";

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        to_json(&Change { version: 2, entity_path: &self.entity_path })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        const KIND: &str = "change of a configuration";
        let json: AnyChange = from_json(KIND, data)?;
        let entity_path = match (json.version, json.entity_path, json.entity_type, json.entity_name) {
            (1, _, Some(kind), Some(name)) => format!("{kind}/{name}"),
            (2, Some(path), _, _) => path,
            (version, ..) => {
                return Err(ZnodeError::new(KIND, format!("version {version} without its keys")));
            }
        };
        Ok(Self { entity_path })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_entities_use_the_same_znode_paths_as_kafka() {
        for path in [
            "topics/T",
            "brokers/7",
            "brokers/<default>",
            "users/<default>",
            "users/b%20ob/clients/<default>",
            "users/ann/clients/a%2Fb",
            "clients/<default>",
            "ips/127.0.0.9",
        ] {
            assert_eq!(ConfigEntity::parse(path).unwrap().entity_path().as_deref(), Some(path));
        }
        assert_eq!(ConfigEntity::parse("users/ann/clients"), None);
        let group = ConfigResource { kind: resource_type::GROUP, name: "g".to_owned() };
        assert_eq!(ConfigEntity::Resource(group).path(), None);
    }

    #[test]
    fn version_1_notifications_have_separate_entity_type_and_name() {
        let change = ConfigChange::decode(br#"{"version":1,"entity_type":"topics","entity_name":"T"}"#);
        assert_eq!(change.unwrap().entity_path, "topics/T");
        assert!(ConfigChange::decode(br#"{"version":2,"entity_type":"topics","entity_name":"T"}"#).is_err());
    }
}
