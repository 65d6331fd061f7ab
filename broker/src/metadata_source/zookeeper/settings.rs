//! Applies znodes with configurations, quotas, credentials and ACLs, and remembers those that an operator
//! must correct.

use std::collections::BTreeMap;

use metadata::MetadataDelta;
use metadata::config::cleanup;
use metadata::image::{ConfigResource, resource_type};
use metadata::zookeeper::znode::{ConfigEntity, ZnodeKind};
use metadata::zookeeper::{Znode, damage, diff};
use protocol::records::Record;
use uuid::Uuid;

/// Tracks the znodes that are missing or unreadable. Maps the path of each to the error last logged for it.
#[derive(Default)]
pub(super) struct SettingZnodes {
    damaged: BTreeMap<String, String>,
}

impl SettingZnodes {
    /// The paths of the missing or unreadable znodes, which an operator must correct.
    pub(super) fn damaged(&self) -> impl Iterator<Item = &String> {
        self.damaged.keys()
    }

    /// Applies the new content of a znode to `delta`. The configuration of an unknown topic is ignored.
    pub(super) fn apply(&mut self, delta: &mut MetadataDelta, path: &str, znode: Option<&Znode>) {
        let consequence = match ZnodeKind::of(path) {
            ZnodeKind::Config(ConfigEntity::Resource(resource)) => {
                if resource.kind == resource_type::TOPIC
                    && delta.after().topics.by_name(&resource.name).is_none()
                {
                    return self.record_result(path, Ok(()));
                }
                return self.apply_config(delta, &resource, path, znode);
            }
            ZnodeKind::Acls(_) => "It denies all access that it may be meant to deny",
            _ => "Its unreadable credentials and quotas are ignored",
        };

        // If the znode is unreadable, replay the fallback records from `damage::substitute` instead.
        // `consequence` describes their effect in the logged error.
        let result = match diff::data(delta.after(), path, znode, &mut |_| Uuid::nil()) {
            Ok(difference) => replay(delta, &difference.records),
            Err(error) => {
                let records = znode.map(|znode| damage::substitute(delta.after(), path, znode));
                replay(delta, &records.unwrap_or_default()).and(Err(error.to_string()))
            }
        };
        self.record_result(path, result.map_err(|error| format!("{error}. {consequence}")));
    }

    /// Replays the configuration of a broker or a topic. The topic does not have to be in the image yet.
    pub(super) fn apply_config(
        &mut self,
        delta: &mut MetadataDelta,
        resource: &ConfigResource,
        path: &str,
        znode: Option<&Znode>,
    ) {
        let result = replay_config(delta, resource, znode);
        delta.set_config_known(resource, result.is_ok());

        let consequence = "The logs that it applies to get no retention and no compaction";
        self.record_result(path, result.map_err(|error| format!("{error}. {consequence}")));
    }

    /// Records whether a znode is damaged. Logs the error, unless the same error was last logged for this
    /// znode.
    fn record_result(&mut self, path: &str, result: Result<(), String>) {
        let logged = self.damaged.remove(path);
        let Err(error) = result else { return };

        if logged.as_ref() != Some(&error) {
            tracing::error!("Cannot use the znode {path}: {error} until the znode is corrected");
        }
        self.damaged.insert(path.to_owned(), error);
    }
}

/// Replays as much of a configuration znode as can be read. Returns an error if the result cannot be trusted
/// for retention and compaction: the znode is unreadable, a topic's znode is missing, or the retention and
/// compaction properties are invalid.
fn replay_config(
    delta: &mut MetadataDelta,
    resource: &ConfigResource,
    znode: Option<&Znode>,
) -> Result<(), String> {
    // A missing topic configuration is an error, because Kafka creates this znode before the topic, even if
    // the topic overrides nothing.
    if resource.kind == resource_type::TOPIC && znode.is_none() {
        return Err("it does not exist".to_owned());
    }

    match diff::resource_config(resource, znode) {
        Ok(config) => {
            replay(delta, &diff::config(delta.after(), resource, &config))?;
            let values = delta.after().configs.of(resource);
            cleanup::validate(resource.kind, &values, true)
                .map_err(|error| error.to_string().escape_debug().collect())
        }
        Err(error) => {
            let data = znode.map(|znode| &*znode.data).unwrap_or_default();
            replay(delta, &damage::config(delta.after(), resource, data))?;
            Err(error.to_string())
        }
    }
}

fn replay(delta: &mut MetadataDelta, records: &[Record]) -> Result<(), String> {
    delta.replay_all(records).map_err(|error| error.to_string())
}
