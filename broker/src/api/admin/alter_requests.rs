//! Sends AlterConfigs and IncrementalAlterConfigs to the controller.
//!
//! The broker first validates the changes as far as it can ([`crate::api::admin::alter_configs`]), and
//! forwards those that pass. The response has every resource of the request, in the same order.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metadata::MetadataImage;
use metadata::config::alter;
use metadata::image::ConfigResource;
use protocol::messages::alter_configs_response::AlterConfigsResourceResponse as LegacyResult;
use protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as IncrementalResult;
use protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use protocol::{ErrorCode, StrBytes};

use crate::api::Client;
use crate::api::admin::alter_configs::{
    Screened, Validation, ValidationContext, reassemble, screen_incremental, screen_legacy,
};
use crate::cluster::controller_channel::{ControllerChannel, Origin, send};
use crate::config::certificates::{self, ListenerStores};
use crate::config::{SettingsSource, advertised};
use crate::context::Context;
use crate::metadata_cache::MetadataCache;
use crate::replica::manager::ReplicaManager;

/// The broker components that are needed to change configurations.
pub(crate) struct ConfigChanges {
    settings: Arc<SettingsSource>,
    listeners: Vec<ListenerStores>,
    controller: Arc<dyn ControllerChannel>,
    metadata: Arc<MetadataCache>,
    replicas: Arc<ReplicaManager>,
}

impl ConfigChanges {
    pub(crate) fn of(ctx: &Context) -> Self {
        Self {
            settings: ctx.settings_source.clone(),
            listeners: ctx.config.stores.clone(),
            controller: ctx.controller.clone(),
            metadata: ctx.metadata.clone(),
            replicas: ctx.replicas.clone(),
        }
    }

    /// Completes the validation by running the listener checks for each [`Validation::CheckKeystores`]. These
    /// checks may open keystore files.
    async fn finish_screening(&self, verdicts: Vec<Validation>) -> Screened {
        let mut screened = Vec::with_capacity(verdicts.len());
        for verdict in verdicts {
            screened.push(match verdict {
                Validation::Forward => None,
                Validation::Done => Some((ErrorCode::NONE.code(), String::new())),
                Validation::Rejected(code, message) => Some((code, message)),
                Validation::CheckKeystores { properties, named } => {
                    let checked = self.check_listeners(properties, &named).await;
                    checked.err().map(|reason| (ErrorCode::INVALID_REQUEST.code(), reason))
                }
            });
        }
        screened
    }

    /// Checks that no other broker advertises this broker's new addresses, and that the listeners can use the
    /// new keystores and truststores.
    async fn check_listeners(
        &self,
        changed: BTreeMap<String, String>,
        named: &[String],
    ) -> Result<(), String> {
        let (image, node_id, fixed) =
            (self.metadata.image(), self.settings.node_id, &self.settings.properties);
        advertised::check(
            &image,
            node_id,
            &advertised::changed(&image, node_id, fixed, &changed).unwrap_or_default(),
        )?;

        let current = alter::merged(&image.configs.of(&ConfigResource::broker(node_id)), &[]);
        certificates::check(&self.listeners, fixed, current, changed, named).await
    }

    /// If `advertised.listeners` has changed, waits until Metadata responses have the new addresses. Test
    /// libraries connect as soon as their configuration request returns, and would otherwise get the old
    /// ones.
    async fn wait_for_addresses(&self, before: &MetadataImage) {
        let node_id = self.settings.node_id;
        let values = alter::merged(&self.metadata.image().configs.of(&ConfigResource::broker(node_id)), &[]);
        if let Some(addresses) = advertised::changed(before, node_id, &self.settings.properties, &values) {
            let known =
                self.metadata.wait_until(|image| advertised::are_registered(image, node_id, &addresses));
            // A timeout is not an error: the change is stored, and takes effect once a controller is
            // available.
            let _ = tokio::time::timeout(Duration::from_secs(10), known).await;
        }
    }
}

/// Waits briefly until the cluster metadata shows which log directories this broker has cordoned (closed to
/// new replicas). The controller learns of a cordon only from the broker's next heartbeat. Without this wait,
/// a client could create a topic right after the response, and the controller would ignore the cordon.
async fn wait_for_cordon(node_id: i32, metadata: &MetadataCache, replicas: &ReplicaManager) {
    let known = metadata.wait_until(|image| {
        let broker = image.cluster.broker(node_id);
        let registered = broker.map(|broker| broker.cordoned_directories.clone().unwrap_or_default());
        !image.features.metadata_version().is_cordoned_log_dirs_supported()
            || registered.is_none_or(|registered| registered == replicas.cordoned_dirs())
    });
    let _ = tokio::time::timeout(Duration::from_secs(2), known).await;
}

/// Defines the handler of AlterConfigs or IncrementalAlterConfigs. The two differ only in their types and
/// their validation function.
macro_rules! alter {
    ($(#[$doc:meta])* $name:ident, $screen:ident, $request:ty, $response:ty, $result:ty) => {
        $(#[$doc])*
        pub(crate) async fn $name(parts: ConfigChanges, client: Client, request: $request) -> $response {
            // Validate on this broker first. Only this broker has the static configuration and the keystores.
            let (node_id, fixed) = (parts.settings.node_id, &*parts.settings.properties);
            let broker = ValidationContext { node_id, fixed, access: &client.access, client_id: &client.client_id };
            let before = parts.metadata.image();
            let verdicts = $screen(&before, broker, &request);
            let screened = parts.finish_screening(verdicts).await;

            // Forward only the resources that this broker has neither rejected nor applied itself. `names`
            // keeps the full list, so that the response can be in request order.
            let ConfigChanges { controller, metadata, replicas, .. } = &parts;
            let names = request.resources.iter().map(|r| (r.resource_type, r.resource_name.to_string()));
            let names: Vec<(i8, String)> = names.collect();
            let mut forwarded = request;
            let mut has_result = screened.iter().map(Option::is_some);
            forwarded.resources.retain(|_| !has_result.next().unwrap_or_default());

            // Send the request on behalf of the client, so that the controller can authorize it.
            let mut decided = BTreeMap::new();
            let origin = client.access.requester().cloned().map_or(Origin::Broker, Origin::Client);
            if !forwarded.resources.is_empty() {
                match send(&**controller, origin, client.version, &client.client_id, &forwarded).await {
                    Ok((response, committed_offset)) => {
                        // Wait until the change is visible, so that the client can rely on it after the
                        // response.
                        metadata.wait_for(committed_offset).await;
                        wait_for_cordon(node_id, metadata, replicas).await;
                        parts.wait_for_addresses(&before).await;

                        decided.extend(response.responses.into_iter().map(|r| {
                            let name = (r.resource_type, r.resource_name.to_string());
                            (name, (r.error_code, r.error_message.map(|m| m.to_string())))
                        }));
                    }
                    Err(e) => {
                        // The response has no top-level error code, so report the failure for each resource.
                        let code = e.code().code();
                        let failed = names.iter().cloned().map(|name| (name, (code, Some(e.to_string()))));
                        decided.extend(failed);
                    }
                }
            }

            // Merge the local results with the controller's, in request order.
            let results = reassemble(&names, screened, decided).into_iter().zip(&names);
            let results = results.map(|((code, message), (kind, name))| {
                <$result>::default()
                    .with_error_code(code)
                    .with_error_message(message.map(StrBytes::from_string))
                    .with_resource_type(*kind)
                    .with_resource_name(StrBytes::from_string(name.clone()))
            });
            <$response>::default().with_responses(results.collect())
        }
    };
}

alter!(
    /// IncrementalAlterConfigs: changes only the properties that the request names.
    incremental,
    screen_incremental,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
    IncrementalResult
);

alter!(
    /// AlterConfigs: replaces all dynamic properties of a resource.
    legacy,
    screen_legacy,
    AlterConfigsRequest,
    AlterConfigsResponse,
    LegacyResult
);
