//! The interface through which `dev` learns which replica each consumer and follower reads from. Under
//! `minikafka start` it has no implementation.

/// Receives the responses to the fetches of one connection.
pub trait FetchObserver: Send + Sync {
    /// Called when a fetch arrives. The result comes back as [`ServedFetch::arrival`].
    fn arrived(&self) -> u64;

    /// Called before a response is sent.
    fn served(&self, fetch: ServedFetch<'_>);
}

/// The response to a Fetch or ShareFetch request.
pub struct ServedFetch<'a> {
    /// What [`FetchObserver::arrived`] has returned for this fetch.
    pub arrival: u64,
    /// The broker id of a follower, or `None` for a consumer.
    pub follower: Option<i32>,
    /// The consumer's `client.rack`.
    pub rack: Option<&'a str>,
    /// The partitions that this replica has read for the fetch, even if it has found no records. Partitions
    /// with an error or a redirect to another replica are left out, and so are those that are idle in a
    /// follower's fetch session.
    pub partitions: &'a mut dyn Iterator<Item = ServedPartition<'a>>,
}

/// One partition of a [`ServedFetch`].
pub struct ServedPartition<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// The index of the partition.
    pub index: i32,
    /// The size of the record batches.
    pub bytes: usize,
}
