//! The cluster and its nodes.

use std::sync::Arc;

use futures_util::future::join_all;
use protocol::StrBytes;
use protocol::messages::DescribeClusterRequest;
use protocol::upstream::{ApiVersionsRequest, ApiVersionsResponse};

use super::Admin;
use crate::client::accepted;
use crate::error::Result;
use crate::metadata::node;
use crate::node::Node;
use crate::target::Target;

/// The nodes of a cluster.
///
/// [`Admin::describe_cluster`] returns it, and has an example.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterDescription {
    /// The id of the cluster.
    pub cluster_id: String,
    /// The node that takes requests for the controller.
    pub controller: Option<i32>,
    /// All nodes that serve requests.
    pub nodes: Vec<Node>,
    /// Those brokers that are registered, but not in service. Brokers before Kafka 4.0 do not tell.
    pub fenced: Vec<Node>,
}

/// What a node supports.
///
/// [`Admin::api_versions`] returns it, and has an example.
#[derive(Debug, Clone)]
pub struct NodeVersions {
    /// The node.
    pub node: Arc<Node>,
    /// Its response to ApiVersions: requests with their versions, and features with their levels.
    pub versions: ApiVersionsResponse,
}

impl Admin {
    /// Describes the cluster.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let cluster = admin.describe_cluster().await?;
    /// println!("{} has {} nodes", cluster.cluster_id, cluster.nodes.len());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// No node answers in time.
    pub async fn describe_cluster(&self) -> Result<ClusterDescription> {
        let (endpoint, request) = (self.client.endpoint_type(), DescribeClusterRequest::default());
        let request = |version| {
            let request = request.clone().with_include_fenced_brokers(version >= 2);
            if version == 0 { request } else { request.with_endpoint_type(endpoint) }
        };
        let answer = self.client.call_as(Target::Any, request).await?;
        let body = answer.body;
        accepted("DescribeCluster", &answer.node, body.error_code, body.error_message.as_deref())?;
        let (fenced, nodes) = body.brokers.iter().partition::<Vec<_>, _>(|broker| broker.is_fenced);
        let nodes_of =
            |brokers: Vec<&protocol::messages::describe_cluster_response::DescribeClusterBroker>| {
                brokers.into_iter().map(|b| node(b.broker_id, &b.host, b.port, b.rack.as_deref())).collect()
            };
        Ok(ClusterDescription {
            cluster_id: body.cluster_id.to_string(),
            controller: Some(body.controller_id.0).filter(|id| *id >= 0),
            nodes: nodes_of(nodes),
            fenced: nodes_of(fenced),
        })
    }

    /// Asks each node for the requests and features that it supports.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (node, versions) in admin.api_versions().await? {
    ///     println!("{node} serves {} APIs", versions?.versions.api_keys.len());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The nodes of the cluster cannot be found. A node that does not answer has an error of its own.
    pub async fn api_versions(&self) -> Result<Vec<(Node, Result<NodeVersions>)>> {
        let nodes = self.describe_cluster().await?.nodes;
        let asked = nodes.into_iter().map(|node| async {
            let shared = Arc::new(node.clone());
            let answer = self.client.ask(&shared, &|_| versions_request()).await;
            let versions = answer.map(|answer| NodeVersions { node: shared, versions: answer.body });
            (node, versions)
        });
        Ok(join_all(asked).await)
    }
}

/// Asks a node what it supports.
pub(super) fn versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("minikafka-client"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")))
}
