//! CreateTopics (key 19) and DeleteTopics (key 20). The controller handles both, after this broker has applied
//! its [own settings](own_settings).

use protocol::messages::{
    CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse,
};

use crate::cluster::own_settings;
use crate::context::Context;

pub(crate) fn complete_creation(
    ctx: &Context,
    _version: i16,
    request: &mut CreateTopicsRequest,
) -> Option<CreateTopicsResponse> {
    let settings = ctx.settings.load();
    for topic in &mut request.topics {
        own_settings::complete_topic(topic, &settings, &ctx.config.properties);
    }
    None
}

pub(crate) fn screen_deletion(
    ctx: &Context,
    version: i16,
    request: &mut DeleteTopicsRequest,
) -> Option<DeleteTopicsResponse> {
    own_settings::refuse_deletion(request, version, &ctx.config.properties)
}
