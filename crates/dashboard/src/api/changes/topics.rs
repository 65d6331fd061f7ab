//! Checks that a topic can be deleted or emptied as the page has announced it.

use client::{Topic, TopicPartition};
use serde::Deserialize;

use crate::problem::Problem;
use crate::source::{Change, Source};

/// The topic that the page showed when it asked for confirmation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct ShownTopic {
    pub(super) topic: String,
    id: Option<String>,
}

impl ShownTopic {
    /// Refuses another topic that has taken its name.
    pub(super) fn check(&self, found: Topic) -> Result<Topic, Problem> {
        if self.id.as_ref().is_none_or(|id| *id == protocol::base64_id(found.id)) {
            return Ok(found);
        }
        Err(Problem::conflict(format!(
            "{} has been created again meanwhile, so nothing was deleted",
            found.name
        )))
    }
}

/// Each leader empties its own partitions, so first make sure that all of them can.
pub(super) async fn empty(source: &dyn Source, topic: Topic) -> Result<Change, Problem> {
    // A login may be allowed to delete records, but not to read the configuration.
    let configs = source.configs(&topic.name).await.unwrap_or_default();
    let policy = configs.iter().find(|config| config.name == "cleanup.policy");
    if policy.and_then(|config| config.value.as_ref()).is_some_and(|policy| !policy.contains("delete")) {
        let why = "a compacted topic cannot be emptied. Add delete to its cleanup.policy first";
        return Err(Problem::conflict(why));
    }

    let logs = source.logs(std::slice::from_ref(&topic)).await;
    let names = topic.partitions.iter().map(|partition| TopicPartition::new(&topic.name, partition.index));
    let unavailable =
        Vec::from_iter(names.filter(|name| !logs.contains_key(name)).map(|name| name.to_string()));
    if !unavailable.is_empty() {
        let names = unavailable.join(", ");
        return Err(Problem::conflict(format!("no leader responds for {names}, so nothing was deleted")));
    }
    Ok(Change::EmptyTopic(topic))
}
