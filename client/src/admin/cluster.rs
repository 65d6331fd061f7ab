//! The cluster and its nodes.

use std::sync::Arc;

use futures_util::future::join_all;
use protocol::StrBytes;
use protocol::messages::{ApiVersionsRequest, ApiVersionsResponse, DescribeClusterRequest, MetadataRequest};

use super::Admin;
use crate::client::accepted;
use crate::error::Result;
use crate::metadata::node;
use crate::node::Node;
use crate::target::Target;

/// The nodes of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterDescription {
    /// The id of the cluster.
    pub cluster_id: String,
    /// The node that accepts controller requests.
    pub controller: Option<i32>,
    /// All nodes that serve requests.
    pub nodes: Vec<Node>,
    /// The brokers that are registered but fenced. Always empty before Kafka 4.0.
    pub fenced: Vec<Node>,
}

/// The API versions and features that a node supports.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct NodeVersions {
    /// The node.
    pub node: Arc<Node>,
    /// Its ApiVersions response.
    pub versions: ApiVersionsResponse,
}

impl Admin {
    /// Describes the cluster. Brokers without the DescribeCluster API are asked for their metadata instead.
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
    /// No node responds in time.
    pub async fn describe_cluster(&self) -> Result<ClusterDescription> {
        let (endpoint, request) = (self.client.endpoint_type(), DescribeClusterRequest::default());
        let request = |version| {
            let request = request.clone().with_include_fenced_brokers(version >= 2);
            if version == 0 { request } else { request.with_endpoint_type(endpoint) }
        };
        let response = match self.client.call_as(Target::Any, request).await {
            Err(error) if error.is_unsupported() && self.client.is_for_brokers() => {
                return self.describe_cluster_by_metadata().await;
            }
            response => response?,
        };
        let body = response.body;
        accepted("DescribeCluster", &response.node, body.error_code, body.error_message.as_deref())?;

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

    /// Metadata has the same facts as DescribeCluster, except for the fenced brokers (KIP-700).
    async fn describe_cluster_by_metadata(&self) -> Result<ClusterDescription> {
        let request = MetadataRequest::default().with_topics(Some(Vec::new()));
        let response = self.client.send(Target::Any, &request).await?;
        let body = response.body;
        accepted("Metadata", &response.node, body.error_code, None)?;

        let nodes = body.brokers.iter().map(|b| node(b.node_id, &b.host, b.port, b.rack.as_deref()));
        Ok(ClusterDescription {
            cluster_id: body.cluster_id.as_deref().unwrap_or_default().to_owned(),
            controller: Some(body.controller_id.0).filter(|id| *id >= 0),
            nodes: nodes.collect(),
            fenced: Vec::new(),
        })
    }

    /// Lists the API versions and features that each node supports.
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
    /// The cluster cannot be described. The failure of a single node is reported in that node's result.
    pub async fn api_versions(&self) -> Result<Vec<(Node, Result<NodeVersions>)>> {
        let nodes = self.describe_cluster().await?.nodes;
        let requests = nodes.into_iter().map(|node| async {
            let shared = Arc::new(node.clone());
            let response = self.client.send_once(&shared, &|_| versions_request()).await;
            let versions = response.map(|response| NodeVersions { node: shared, versions: response.body });
            (node, versions)
        });
        Ok(join_all(requests).await)
    }
}

/// An ApiVersions request that identifies this library.
pub(super) fn versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("minikafka-client"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")))
}
