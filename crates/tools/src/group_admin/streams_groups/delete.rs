//! `kafka-streams-groups --delete`: deletes applications without members, and on request their internal
//! topics.

use std::collections::BTreeMap;

use client::{Admin, StreamsGroupDescription};

use super::{TOOL, error};
use crate::args::jopt::Options;
use crate::group_admin::common::quoted;
use crate::group_admin::streams_application_reset;
use crate::java::exception::Thrown;
use crate::output::screen;

/// Deletes these groups, and says what happened to each.
pub(super) async fn delete(options: &Options, admin: &Admin, groups: &[String]) -> Thrown<()> {
    let (deletable, failed) =
        TOOL.deletable(admin, groups, "does not exist or is not a streams group").await?;
    let mut internal: BTreeMap<String, Vec<String>> = BTreeMap::new();
    if options.has("delete-all-internal-topics") {
        let described = admin.describe_streams_groups(&deletable).await.all()?.into_iter();
        internal.extend(described.map(|(id, group)| (id, internal_topics(&group))));
    }

    let deleted = TOOL.delete(admin, &deletable, failed).await;
    internal.retain(|group, topics| deleted.contains(group) && !topics.is_empty());
    if internal.is_empty() {
        return Ok(());
    }

    let mut left = Vec::new();
    for (group, topics) in &internal {
        if let Err(failed) = delete_topics(admin, topics).await {
            left.push(format!(
                "* Internal topics of the streams group '{group}' could not be deleted due to: {failed}"
            ));
        }
    }

    if left.is_empty() {
        let groups = quoted(internal.keys());
        screen::out(format!(
            "Deletion of associated internal topics of the streams groups ({groups}) was successful."
        ));
    } else {
        screen::out("Deletion of some associated internal topics failed:");
        left.into_iter().for_each(screen::out);
    }
    Ok(())
}

/// The topics that Kafka Streams has made for this application.
pub(super) fn internal_topics(group: &StreamsGroupDescription) -> Vec<String> {
    let parts = group.subtopologies.iter();
    let topics = parts.flat_map(|part| part.repartition_sources.iter().chain(&part.changelogs));
    let (own, others): (Vec<&String>, Vec<&String>) = topics.partition(|topic| is_internal(topic, &group.id));
    for topic in others {
        error(format!(
            "The internal topic '{topic}' is not inferred as internal and thus will not be deleted with the group '{}'.",
            group.id
        ));
    }
    own.into_iter().cloned().collect()
}

/// Whether the name of a topic is one that Kafka Streams makes for an application.
fn is_internal(topic: &str, application: &str) -> bool {
    topic.strip_prefix(application).is_some_and(|rest| rest.starts_with('-'))
        && streams_application_reset::is_internal(topic)
}

/// Deletes topics. The error is the first one.
pub(super) async fn delete_topics(admin: &Admin, topics: &[String]) -> Thrown<()> {
    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    admin.delete_topics(&names).await?.all()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_topics_need_the_application_prefix_and_a_known_suffix() {
        for topic in
            ["app-store-changelog", "app-x-repartition", "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-07-topic"]
        {
            assert!(is_internal(topic, "app"), "{topic}");
        }
        for topic in ["apps-store-changelog", "app-store", "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-x-topic"]
        {
            assert!(!is_internal(topic, "app"), "{topic}");
        }
    }
}
