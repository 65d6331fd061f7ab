//! The admin client.
//!
//! A batch call returns a result for each item ([`Each`]). Requests that have no method here can be sent with
//! [`Client::call`].

mod acls;
mod cluster;
mod configs;
mod each;
mod groups;
mod offsets;
mod quorum;
mod replica_records;
mod replicas;
mod shares;
mod streams;
mod tokens;
mod topics;
mod transactions;
mod users;

pub use acls::{Acl, AclFilter};
pub use cluster::{ClusterDescription, NodeVersions};
pub use configs::{Alteration, ConfigEntry, Resource};
pub use each::Each;
pub(crate) use groups::assignment;
pub use groups::{GroupDescription, GroupListing, GroupMember};
pub use offsets::{Committed, FoundOffset, OffsetAt};
pub use quorum::{Feature, FeatureChange, Quorum, QuorumReplica};
pub use replica_records::ReplicaRecords;
pub use replicas::{Election, EligibleLeaders, LogDir, Reassignment, ReplicaInDir};
pub use shares::ShareStart;
pub use streams::{StreamsGroupDescription, StreamsGroupMember, StreamsSubtopology, StreamsTasks};
pub use tokens::DelegationToken;
pub use topics::{NewTopic, TopicPreview};
pub use transactions::{ActiveProducer, TransactionDescription, TransactionListing};
pub use users::{QuotaEntity, ScramCredential};

use crate::answers::Ask;
use crate::client::Client;
use crate::error::Result;
use crate::target::Target;

/// The admin client, which manages topics, groups, configurations, ACLs and more. Created by
/// [`Client::admin`].
#[derive(Debug, Clone)]
pub struct Admin {
    client: Client,
}

impl Client {
    /// Returns an admin client that shares this client's connections.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// let topics = client.admin().list_topics().await?;
    /// println!("{} topics", topics.len());
    /// # Ok(())
    /// # }
    /// ```
    pub fn admin(&self) -> Admin {
        Admin { client: self.with_retries(self.config().retries) }
    }
}

impl Admin {
    /// The client that sends the requests.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let address = &admin.client().config().bootstrap_servers;
    /// println!("these calls go to {address}");
    /// # Ok(())
    /// # }
    /// ```
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Sends a raw request, like [`Client::call`].
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::{Target, messages::DescribeQuorumRequest};
    ///
    /// let answer = admin.call(Target::Controller, &DescribeQuorumRequest::default()).await?;
    /// println!("{:?}", answer.nodes);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The same as for [`Client::call`].
    pub async fn call<Q: Ask>(&self, target: Target<'_>, request: &Q) -> Result<Q::Response> {
        self.client.call(target, request).await
    }
}
