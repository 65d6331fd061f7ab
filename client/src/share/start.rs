//! Applies `auto.offset.reset=earliest` to a share group. Its start is a setting on the brokers, whose default
//! skips the records that were written before the first fetch.

use std::sync::Arc;

use crate::admin::{Alteration, Resource};
use crate::client::Client;
use crate::config::OffsetReset;
use crate::error::{Error, Result};
use crate::node::Node;

const KEY: &str = "share.auto.offset.reset";
/// The source of a value that was set for the group.
const DYNAMIC_GROUP_CONFIG: i8 = 8;

/// Returns when this broker knows where the group starts. A value that the group already has stays.
pub(super) async fn configure(client: &Client, node: &Arc<Node>) -> Result<()> {
    let config = client.config();
    if config.auto_offset_reset != OffsetReset::Earliest || config.is_like_java {
        return Ok(());
    }

    match set_unless_chosen(client, node).await {
        // Most applications with ACLs are not allowed to configure their group.
        Err(error @ Error::Refused { .. }) if !error.is_retriable() => {
            tracing::warn!(
                "a new share group may skip the records that exist, because {KEY} cannot be set: {error}"
            );
            Ok(())
        }
        result => result,
    }
}

async fn set_unless_chosen(client: &Client, node: &Arc<Node>) -> Result<()> {
    let group = Resource::Group(client.config().group_id.clone());
    let admin = client.pinned_to(node.clone()).with_retries(0).admin();
    let skips_records = async || -> Result<bool> {
        let described = admin.describe_configs(std::slice::from_ref(&group)).await?.all()?;
        let entry = described.iter().flat_map(|(_, entries)| entries).find(|entry| entry.name == KEY);
        Ok(entry.is_some_and(|it| it.source != DYNAMIC_GROUP_CONFIG && it.value.as_deref() == Some("latest")))
    };
    if !skips_records().await? {
        return Ok(());
    }

    let earliest = vec![(KEY.to_owned(), Alteration::Set("earliest".to_owned()))];
    admin.alter_configs(&[(group.clone(), earliest)]).await?.all()?;
    while skips_records().await? {
        tokio::time::sleep(client.config().retry_backoff).await;
    }
    Ok(())
}
