//! Which requests a rule of steering, or a question to its journal, is about. All here is pure.

use super::refusals::Subject;

/// A name, or the start of names if it ends with `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamePattern(pub String);

impl NamePattern {
    /// Whether it stands for this name.
    pub fn matches(&self, name: &str) -> bool {
        self.0.strip_suffix('*').map_or(self.0 == name, |start| name.starts_with(start))
    }
}

/// Passes all that a request is about to its argument.
pub type Subjects<'a> = &'a dyn Fn(&mut dyn FnMut(Subject<'_>));

/// What is known of a request before it is served.
#[derive(Clone, Copy)]
pub struct Asked<'a> {
    /// The key of its API.
    pub api: i16,
    /// The node that has received it.
    pub node: i32,
    /// The client id. Empty if there is none.
    pub client: &'a str,
    /// Called only if a selector needs it: most requests must be decoded for it.
    pub subjects: Subjects<'a>,
}

/// Conditions that must all hold. `None` holds for every request.
#[derive(Clone, Debug, Default)]
pub struct Selector {
    /// The request has one of these keys.
    pub apis: Option<Vec<i16>>,
    /// This node has received it.
    pub node: Option<i32>,
    /// Its client id.
    pub client: Option<NamePattern>,
    /// One of its groups.
    pub group: Option<NamePattern>,
    /// One of its topics.
    pub topic: Option<NamePattern>,
    /// One of its partitions. With `topic`, it is a partition of that topic.
    pub partition: Option<i32>,
}

impl Selector {
    /// Whether all conditions hold for a request.
    pub fn matches(&self, asked: Asked<'_>) -> bool {
        let fits_header = self.apis.as_ref().is_none_or(|apis| apis.contains(&asked.api))
            && self.node.is_none_or(|node| node == asked.node)
            && allows(self.client.as_ref(), asked.client);
        let (mut has_group, mut has_topic) = (self.group.is_none(), !self.names_partitions());
        if fits_header && !(has_group && has_topic) {
            (asked.subjects)(&mut |subject| match subject {
                Subject::Group(group) => has_group |= allows(self.group.as_ref(), group),
                Subject::Topic(topic) => {
                    has_topic |= self.partition.is_none() && allows(self.topic.as_ref(), topic);
                }
                Subject::Partition(topic, index) => has_topic |= self.has_partition(topic, index),
            });
        }
        fits_header && has_group && has_topic
    }

    /// Whether it is about some partitions, and not about all.
    pub fn names_partitions(&self) -> bool {
        self.topic.is_some() || self.partition.is_some()
    }

    /// Whether it is about this partition.
    pub fn has_partition(&self, topic: &str, index: i32) -> bool {
        self.partition.is_none_or(|partition| partition == index) && allows(self.topic.as_ref(), topic)
    }
}

fn allows(pattern: Option<&NamePattern>, name: &str) -> bool {
    pattern.is_none_or(|pattern| pattern.matches(name))
}
