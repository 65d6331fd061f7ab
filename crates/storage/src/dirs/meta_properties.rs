//! `meta.properties`: which cluster and node a log directory belongs to.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::io;
use std::path::Path;

use uuid::Uuid;

use super::{DirError, UNKNOWN_REMEDY};
use crate::error::StorageError;

pub(super) const FILE: &str = "meta.properties";

/// The content of `meta.properties`, version 1 (KRaft) or 0 (ZooKeeper).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MetaProperties {
    /// 1, or 0 for a directory formatted by a ZooKeeper-mode broker.
    pub version: i32,
    /// The cluster id that the directory was formatted with. Usually 22 characters, but any text is accepted.
    pub cluster_id: Option<String>,
    /// `node.id`, or `broker.id` in version 0.
    pub node_id: Option<i32>,
    /// `directory.id`: written by Kafka 3.7 and later.
    pub directory_id: Option<Uuid>,
    /// Unknown keys. They are kept when the file is written again.
    pub other: BTreeMap<String, String>,
}

/// Why a text is not a valid `meta.properties`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MetaPropertiesError(String);

impl MetaProperties {
    /// Reads the file in `dir`; `None` if it is missing.
    pub(super) fn read(dir: &Path) -> Result<Option<MetaProperties>, DirError> {
        let path = dir.join(FILE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(StorageError::of("read", &path)(e).into()),
        };
        Self::decode(&text).map(Some).map_err(|reason| DirError::Malformed { path, reason })
    }

    /// Parses the text of a properties file.
    pub fn parse(text: &[u8]) -> Result<MetaProperties, MetaPropertiesError> {
        Self::decode(text).map_err(MetaPropertiesError)
    }

    fn decode(text: &[u8]) -> Result<MetaProperties, String> {
        let pairs = text::properties::read(text).map_err(|e| format!("not a properties file: {e}"))?;
        let has_broker_id = pairs.contains_key("broker.id");

        let mut properties = MetaProperties::default();
        let mut version = None;
        for (key, value) in pairs {
            let number =
                || value.trim().parse::<i32>().map_err(|_| format!("{key} must be a number, not {value:?}"));
            match &*key {
                "version" => version = Some(number()?),
                "cluster.id" => properties.cluster_id = Some(value),
                "node.id" | "broker.id" => properties.node_id = Some(number()?),
                "directory.id" => {
                    let id = protocol_id(&value)
                        .ok_or_else(|| format!("directory.id {value:?} is not a Kafka UUID"))?;
                    properties.directory_id = Some(id);
                }
                _ => {
                    properties.other.insert(key, value);
                }
            }
        }

        properties.version = match version {
            Some(version @ (0 | 1)) => version,
            Some(other) => return Err(format!("unknown version {other}. {UNKNOWN_REMEDY}")),
            // Only brokers in ZooKeeper mode may omit the version.
            None if has_broker_id => 0,
            None => return Err("no version, so it is empty or damaged: restore it from a backup".into()),
        };

        if properties.version == 1 && (properties.cluster_id.is_none() || properties.node_id.is_none()) {
            return Err("version 1 needs cluster.id and node.id".into());
        }
        Ok(properties)
    }

    /// The text of the file. Java also writes a comment line with the date, which is left out here.
    pub fn to_text(&self) -> String {
        let mut text = String::from("#\n");
        let mut line = |key: &str, value: &dyn std::fmt::Display| {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{key}={value}");
        };

        if let Some(cluster_id) = &self.cluster_id {
            line("cluster.id", &escape(cluster_id));
        }
        if let Some(directory_id) = self.directory_id {
            line("directory.id", &id_text(directory_id));
        }
        if let Some(node_id) = self.node_id {
            line(if self.version == 0 { "broker.id" } else { "node.id" }, &node_id);
        }
        for (key, value) in &self.other {
            line(&escape(key), &escape(value));
        }
        line("version", &self.version);
        text
    }
}

/// Escapes text as Java's `Properties.store` does. A properties file is Latin-1, so other characters
/// are written as UTF-16 units.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for unit in text.encode_utf16() {
        match u8::try_from(unit) {
            Ok(c @ (b'\\' | b'=' | b':' | b'#' | b'!' | b' ')) => escaped.extend(['\\', char::from(c)]),
            Ok(c @ b'!'..=b'~') => escaped.push(char::from(c)),
            _ => {
                // Writing to a string cannot fail.
                let _ = write!(escaped, "\\u{unit:04X}");
            }
        }
    }
    escaped
}

/// Formats an id as Kafka does: 22 characters of URL-safe base64 without padding.
pub(super) fn id_text(id: Uuid) -> String {
    protocol::base64_id(id)
}

pub(super) fn protocol_id(text: &str) -> Option<Uuid> {
    protocol::parse_base64_id(text)
}
