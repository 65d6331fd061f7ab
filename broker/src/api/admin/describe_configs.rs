//! DescribeConfigs: the configurations of topics and brokers, with the origin of each value.
//!
//! In ZooKeeper mode, this broker may not have been notified of the latest change yet, so it first rereads
//! the requested configurations.

use std::sync::Arc;

use metadata::image::ConfigResource;
use protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};

use crate::config::SettingsSource;
use crate::metadata_cache::MetadataCache;
use crate::metadata_source::zookeeper::ZkMetadata;

pub(crate) async fn handle(
    source: Option<ZkMetadata>,
    metadata: Arc<MetadataCache>,
    settings: Arc<SettingsSource>,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    if let Some(source) = source {
        let resources = request.resources.iter().map(|resource| ConfigResource {
            kind: resource.resource_type,
            name: resource.resource_name.to_string(),
        });
        let offset = source.refresh(resources).await;
        metadata.wait_for(offset).await;
    }
    settings.describe(&metadata.image(), &request)
}
