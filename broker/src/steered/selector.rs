//! Matches requests against the conditions of a rule or of a request log query. No IO.

use protocol::response_parts::Scope;

use super::refusals::Subject;

/// A name, or the start of names if it ends with `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamePattern(pub String);

impl NamePattern {
    /// Whether it stands for this name.
    pub fn matches(&self, name: &str) -> bool {
        self.matches_bytes(name.as_bytes())
    }

    /// Whether it stands for these bytes, such as the key of a record.
    pub fn matches_bytes(&self, name: &[u8]) -> bool {
        self.0.strip_suffix('*').map_or(self.0.as_bytes() == name, |start| name.starts_with(start.as_bytes()))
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
    /// One of its transactional ids.
    pub transaction: Option<NamePattern>,
    /// One of its topics. With `group` or `transaction`, the request names it for that one.
    pub topic: Option<NamePattern>,
    /// One of its partitions. With `topic`, it is a partition of that topic.
    pub partition: Option<i32>,
}

impl Selector {
    /// Whether all conditions hold for a request.
    pub fn matches(&self, request: Asked<'_>) -> bool {
        let fits_header = self.matches_header(request);
        if !fits_header || !self.names_subjects() {
            return fits_header;
        }
        let (mut in_group, mut in_transaction) = (self.group.is_none(), self.transaction.is_none());
        let mut is_match = false;
        (request.subjects)(&mut |subject| {
            let mut has_topic = !self.names_partitions();
            match subject {
                Subject::Group(id) => in_group = allows(self.group.as_ref(), id),
                Subject::Transaction(id) => in_transaction = allows(self.transaction.as_ref(), id),
                Subject::Topic(topic) => {
                    has_topic = self.partition.is_none() && allows(self.topic.as_ref(), topic)
                }
                Subject::Partition(topic, index) => has_topic = self.has_partition(topic, index),
                Subject::Offset(_) | Subject::Member(_) => {}
            }
            is_match |= in_group && in_transaction && has_topic;
        });
        is_match
    }

    /// Whether the conditions on the API, the node and the client hold.
    pub(super) fn matches_header(&self, request: Asked<'_>) -> bool {
        self.apis.as_ref().is_none_or(|apis| apis.contains(&request.api))
            && self.node.is_none_or(|node| node == request.node)
            && allows(self.client.as_ref(), request.client)
    }

    /// Whether some of `scope` is selected.
    pub fn overlaps(&self, scope: &Scope<'_>) -> bool {
        scope.partition.zip(self.partition).is_none_or(|(index, selected)| index == selected)
            && scope.topic.is_none_or(|topic| allows(self.topic.as_ref(), topic))
            && scope.group.is_none_or(|id| allows(self.group.as_ref(), id))
            && scope.transaction.is_none_or(|id| allows(self.transaction.as_ref(), id))
    }

    /// Whether all of `scope` is selected.
    pub(super) fn contains(&self, scope: &Scope<'_>) -> bool {
        self.overlaps(scope)
            && (self.partition.is_none() || scope.partition.is_some())
            && (self.topic.is_none() || scope.topic.is_some())
            && (self.group.is_none() || scope.group.is_some())
            && (self.transaction.is_none() || scope.transaction.is_some())
    }

    /// Whether it has a condition on the body of a request.
    pub(super) fn names_subjects(&self) -> bool {
        self.names_partitions() || self.group.is_some() || self.transaction.is_some()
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
