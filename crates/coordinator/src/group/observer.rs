//! The hook through which the control API learns of joins, leaves and rebalances. `minikafka start` has no
//! observer.

/// A change of a group's membership.
#[derive(Clone, Copy, Debug)]
pub enum GroupChange<'a> {
    /// A member has joined.
    Joined {
        /// The member id.
        member: &'a str,
        /// `client.id`.
        client: &'a str,
    },
    /// A member has left, or was removed.
    Left {
        /// The member id.
        member: &'a str,
        /// `client.id`.
        client: &'a str,
    },
    /// A rebalance has started.
    Rebalance,
}

/// The request or timer that has changed a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeCause<'a> {
    /// A request to join, with the client's reason (KIP-800).
    Join(Option<&'a str>),
    /// A request to leave, with the client's reason (KIP-800).
    Leave(Option<&'a str>),
    /// A member has sent no heartbeat in time.
    SessionTimeout,
    /// A member has not rejoined, synced or revoked its partitions in time.
    RebalanceTimeout,
    /// A heartbeat, or the resolution of a subscription pattern, has changed the subscribed topics or their
    /// metadata.
    Subscription,
    /// The write of a classic group's assignment has finished. A failed write starts a rebalance.
    AssignmentWrite,
    /// A call or rule of the control API.
    ControlApi,
}

impl ChangeCause<'_> {
    /// Classifies a heartbeat of a consumer, share or streams group.
    pub(super) fn of_heartbeat(member_epoch: i32) -> Self {
        match member_epoch {
            ..0 => Self::Leave(None),
            0 => Self::Join(None),
            1.. => Self::Subscription,
        }
    }
}

/// Observes the groups of a broker. It is called under a shard's lock, so it must not call the coordinator.
pub trait GroupObserver: Send + Sync {
    /// Reports the changes that one request or timer has made. A rebalance comes last. `topics` are those
    /// that the members of a classic or consumer group subscribe to afterwards.
    fn changed(&self, group: &str, changes: &[GroupChange<'_>], cause: ChangeCause<'_>, topics: Vec<String>);

    /// The sequence number of the next entry in the request log.
    fn next_request(&self) -> u64;
}
