//! Applies `auto.offset.reset=earliest` and `isolation.level=read_committed` to a share group. For it, these are
//! settings on the brokers, whose defaults skip existing records and deliver aborted ones.

use std::sync::Arc;

use crate::admin::{Admin, Alteration, Resource};
use crate::client::Client;
use crate::config::{IsolationLevel, OffsetReset};
use crate::error::{Error, Result};
use crate::node::Node;

const START: (&str, &str) = ("share.auto.offset.reset", "earliest");
const ISOLATION: (&str, &str) = ("share.isolation.level", "read_committed");
/// The source of a value that was set for the group.
const DYNAMIC_GROUP_CONFIG: i8 = 8;

const START_IS_UNKNOWN: &str = "a new share group could skip the records that exist. Allow DescribeConfigs and \
    AlterConfigs on the group, or set auto.offset.reset=latest to leave the start to its share.auto.offset.reset";

/// Returns when this broker knows the settings. A value that the group already has stays.
pub(super) async fn configure(client: &Client, node: &Arc<Node>) -> Result<()> {
    let config = client.config();
    let needs_start = config.auto_offset_reset == OffsetReset::Earliest;
    let needs_isolation = config.isolation_level == IsolationLevel::ReadCommitted;
    let wanted =
        Vec::from_iter(needs_start.then_some(START).into_iter().chain(needs_isolation.then_some(ISOLATION)));
    if wanted.is_empty() || config.is_like_java {
        return Ok(());
    }

    let admin = client.pinned_to(node.clone()).with_retries(0).admin();
    let (api, node, code) = match set_unless_chosen(&admin, &wanted).await {
        Err(Error::Refused { api, node, code, .. }) if !code.is_retriable() => (api, node, code),
        result => return result,
    };

    // Most applications with ACLs may not configure their group. That loses nothing once it has started.
    if needs_start && client.admin().share_starts(&config.group_id).await?.values().all(Option::is_none) {
        return Err(Error::Refused { api, node, code, message: Some(START_IS_UNKNOWN.to_owned()) });
    }
    tracing::warn!(
        "the share group's own settings apply, because {wanted:?} cannot be set: {}",
        code.message()
    );
    Ok(())
}

async fn set_unless_chosen(admin: &Admin, wanted: &[(&str, &str)]) -> Result<()> {
    let changes = missing(admin, wanted).await?;
    if changes.is_empty() {
        return Ok(());
    }

    admin.alter_configs(&[(group(admin), changes)]).await?.all()?;
    while !missing(admin, wanted).await?.is_empty() {
        tokio::time::sleep(admin.client().config().retry_backoff).await;
    }
    Ok(())
}

/// The wanted settings for which the group has another value only by default.
async fn missing(admin: &Admin, wanted: &[(&str, &str)]) -> Result<Vec<(String, Alteration)>> {
    let described = admin.describe_configs(&[group(admin)]).await?.all()?;
    let entries = described.into_iter().flat_map(|(_, entries)| entries);

    let changes = entries.filter(|entry| entry.source != DYNAMIC_GROUP_CONFIG).filter_map(|entry| {
        let (_, value) = wanted.iter().find(|(key, _)| *key == entry.name)?;
        (entry.value.as_deref() != Some(value)).then(|| (entry.name, Alteration::Set((*value).to_owned())))
    });
    Ok(changes.collect())
}

fn group(admin: &Admin) -> Resource {
    Resource::Group(admin.client().config().group_id.clone())
}
