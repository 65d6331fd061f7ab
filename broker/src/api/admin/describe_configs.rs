//! DescribeConfigs: the configurations of topics and brokers, with the origin of each value.
//!
//! In ZooKeeper mode, this broker may not have been notified of the latest change yet, so it first rereads
//! the requested configurations.

use std::sync::Arc;

use metadata::config::response;
use metadata::image::{ConfigResource, MetadataImage};
use protocol::ErrorCode;
use protocol::long_response::ResponseError;
use protocol::memory::Shortage;
use protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};

use crate::api::call::long::Body;
use crate::config::SettingsSource;
use crate::metadata_cache::MetadataCache;
use crate::metadata_source::zookeeper::ZkMetadata;
use crate::metrics::error_codes::{self, CodesOf};

/// A response whose results are produced while it is encoded.
pub(crate) struct Configs {
    settings: Arc<SettingsSource>,
    image: Arc<MetadataImage>,
    request: DescribeConfigsRequest,
    /// The results for the resources that the client may not describe.
    denied: DescribeConfigsResponse,
}

impl Body<DescribeConfigsResponse> for Configs {
    fn response(&mut self) -> &mut DescribeConfigsResponse {
        &mut self.denied
    }

    fn encode_onto(
        &self,
        version: i16,
        codes: CodesOf<DescribeConfigsResponse>,
        out: &mut Vec<u8>,
    ) -> Result<(), ResponseError> {
        let results = self.settings.describe_each(&self.image, &self.request);
        let results = results.inspect(|result| error_codes::record(ErrorCode(result.error_code)));
        response::encode(results, &self.denied, version, out)?;

        error_codes::record_response(&self.denied, codes);
        Ok(())
    }
}

pub(crate) async fn handle(
    source: Option<ZkMetadata>,
    metadata: Arc<MetadataCache>,
    settings: Arc<SettingsSource>,
    request: DescribeConfigsRequest,
) -> Result<Configs, Shortage> {
    if let Some(source) = source {
        let resources = request.resources.iter().map(|resource| ConfigResource {
            kind: resource.resource_type,
            name: resource.resource_name.to_string(),
        });
        let offset = source.refresh(resources).await;
        metadata.wait_for(offset).await;
    }
    Ok(Configs { settings, image: metadata.image(), request, denied: DescribeConfigsResponse::default() })
}
