//! Matches requests against the conditions of a fault injection rule or of a request log query. It does no
//! IO.

use protocol::response_parts::Scope;

use super::injection::Subject;

/// An exact name, or a prefix followed by `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamePattern(pub String);

impl NamePattern {
    /// Whether the pattern matches this name.
    pub fn matches(&self, name: &str) -> bool {
        self.matches_bytes(name.as_bytes())
    }

    /// Whether the pattern matches these bytes, such as the key of a record.
    pub fn matches_bytes(&self, name: &[u8]) -> bool {
        self.0.strip_suffix('*').map_or(self.0.as_bytes() == name, |start| name.starts_with(start.as_bytes()))
    }
}

/// A function that calls its argument with each resource that a request names.
pub type Subjects<'a> = &'a dyn Fn(&mut dyn FnMut(Subject<'_>));

/// The attributes of a request that are known before it is handled.
#[derive(Clone, Copy)]
pub struct RequestInfo<'a> {
    /// The API key.
    pub api: i16,
    /// The node that received the request.
    pub node: i32,
    /// The client id. Empty if there is none.
    pub client: &'a str,
    /// Lists the request's resources. For most APIs that means decoding the request, so this is called only
    /// if a selector has a condition on the resources.
    pub subjects: Subjects<'a>,
}

/// The conditions that a request must all meet. A field that is `None` matches every request.
#[derive(Clone, Debug, Default)]
pub struct Selector {
    /// The request has one of these API keys.
    pub apis: Option<Vec<i16>>,
    /// This node received the request.
    pub node: Option<i32>,
    /// The client id matches this pattern.
    pub client: Option<NamePattern>,
    /// The request names a matching group.
    pub group: Option<NamePattern>,
    /// The request names a matching transactional id.
    pub transaction: Option<NamePattern>,
    /// The request names a matching topic. If `group` or `transaction` is set, the topic must belong to the
    /// matching group or transaction.
    pub topic: Option<NamePattern>,
    /// The request names this partition. If `topic` is set, the partition must belong to a matching topic.
    pub partition: Option<i32>,
}

impl Selector {
    /// Whether all conditions hold for a request.
    pub fn matches(&self, request: RequestInfo<'_>) -> bool {
        // Check the header first, because listing the subjects may require decoding the request.
        let fits_header = self.matches_header(request);
        if !fits_header || !self.names_subjects() {
            return fits_header;
        }

        // A topic belongs to the group and transactional id that precede it. Track whether those match, so
        // that all conditions are checked against the same part of the request.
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
    pub(super) fn matches_header(&self, request: RequestInfo<'_>) -> bool {
        self.apis.as_ref().is_none_or(|apis| apis.contains(&request.api))
            && self.node.is_none_or(|node| node == request.node)
            && allows(self.client.as_ref(), request.client)
    }

    /// Whether at least part of `scope` is selected.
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

    /// Whether the selector has a condition on the body of a request.
    pub(super) fn names_subjects(&self) -> bool {
        self.names_partitions() || self.group.is_some() || self.transaction.is_some()
    }

    /// Whether the selector is restricted to certain topics or partitions.
    pub fn names_partitions(&self) -> bool {
        self.topic.is_some() || self.partition.is_some()
    }

    /// Whether this partition meets the conditions on the topic and the partition.
    pub fn has_partition(&self, topic: &str, index: i32) -> bool {
        self.partition.is_none_or(|partition| partition == index) && allows(self.topic.as_ref(), topic)
    }
}

fn allows(pattern: Option<&NamePattern>, name: &str) -> bool {
    pattern.is_none_or(|pattern| pattern.matches(name))
}
