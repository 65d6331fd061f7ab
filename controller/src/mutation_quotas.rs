//! Limits how many partitions a client creates and deletes (`controller_mutation_rate`, KIP-599).
//!
//! While a client is over its quota, the topics in its requests fail with THROTTLING_QUOTA_EXCEEDED. Older
//! request versions do not have this error. Their requests are carried out, and the client is throttled
//! afterwards.

use std::collections::HashMap;

use metadata::MetadataImage;
use metadata::config::BrokerConfig;
use metadata::quotas::{Quota, Sharers, TokenBucket, quota_of};
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::delete_topics_response::DeletableTopicResult;
use protocol::throttle::rate::Window;

use crate::event::{Request, Response};

const KEY: &str = "controller_mutation_rate";
const QUOTA_EXCEEDED: i16 = ErrorCode::THROTTLING_QUOTA_EXCEEDED.code();
/// Once there are this many token buckets, the full ones are removed to save memory.
const PRUNE_THRESHOLD: usize = 10_000;

/// The token buckets of all clients that have this quota.
#[derive(Debug, Default)]
pub(crate) struct MutationQuotas {
    window: Window,
    /// `num.partitions`.
    default_partitions: usize,
    buckets: Mutex<HashMap<Sharers, TokenBucket>>,
}

/// The partitions that were charged to the client's quota for one request. Once the response is known,
/// [`MutationQuotas::refund_and_throttle`] uses this to refund the charges for the topics that failed.
pub(crate) struct Charged {
    rejected: Option<Response>,
    is_throttled: bool,
    quota: Quota,
    now_ms: u64,
    /// The number of partitions that were charged for each topic.
    taken: HashMap<String, usize>,
}

/// One client's token bucket, while a request is being charged.
struct Allowance<'a> {
    bucket: &'a mut TokenBucket,
    limit: f64,
    now_ms: u64,
    /// Whether the request version supports THROTTLING_QUOTA_EXCEEDED.
    is_strict: bool,
    throttle_ms: u64,
    taken: HashMap<String, usize>,
}

impl Allowance<'_> {
    /// Charges for `partitions` partitions. Returns false if the client must wait first.
    fn take(&mut self, topic: &str, partitions: usize) -> bool {
        let throttle_ms = self.bucket.throttle_ms(self.now_ms, self.limit);
        if throttle_ms > 0 && self.is_strict {
            self.throttle_ms = throttle_ms;
            return false;
        }

        self.bucket.take(partitions as f64);
        *self.taken.entry(topic.to_owned()).or_default() += partitions;
        if !self.is_strict {
            self.throttle_ms = self.bucket.throttle_ms(self.now_ms, self.limit);
        }
        true
    }
}

impl MutationQuotas {
    pub(crate) fn new(config: &BrokerConfig) -> Self {
        let window =
            Window::new(config.controller_quota_window_num, config.controller_quota_window_size_seconds);
        let default_partitions = usize::try_from(config.num_partitions).unwrap_or(1);
        Self { window, default_partitions, buckets: Mutex::default() }
    }

    /// Charges the partitions that a request creates or deletes to the client's quota. Topics that are over
    /// the quota are removed from the request. Returns `None` if the client has no quota, or if the quota
    /// does not apply to this API.
    pub(crate) fn charge(
        &self,
        image: &MetadataImage,
        (user, client_id): (&str, &str),
        (version, now_ms): (i16, u64),
        request: &mut Request,
    ) -> Option<Charged> {
        let strict_since = match request {
            Request::CreateTopics(_) => 6,
            Request::DeleteTopics(_) => 5,
            Request::CreatePartitions(_) => 3,
            _ => return None,
        };
        let Quota { limit, sharers } = quota_of(&image.quotas, KEY, user, client_id)?;

        let mut buckets = self.buckets.lock();
        if buckets.len() >= PRUNE_THRESHOLD {
            buckets.retain(|_, bucket| !bucket.is_full());
        }
        let new = || TokenBucket::new(self.window, limit, now_ms);
        let bucket = buckets.entry(sharers.clone()).or_insert_with(new);

        let is_strict = version >= strict_since;
        let mut allowance =
            Allowance { bucket, limit, now_ms, is_strict, throttle_ms: 0, taken: HashMap::new() };
        let rejected = charge(image, self.default_partitions, &mut allowance, request);
        let is_throttled = allowance.throttle_ms > 0;
        Some(Charged {
            rejected,
            is_throttled,
            quota: Quota { limit, sharers },
            now_ms,
            taken: allowance.taken,
        })
    }

    /// Finishes the accounting once the response is known. Refunds the partitions of the topics that failed.
    /// Then adds the throttle time to the response, and an error for each topic that was over the quota.
    pub(crate) fn refund_and_throttle(&self, mut charged: Charged, response: &mut Response) {
        for name in changed(response) {
            charged.taken.remove(name);
        }

        let unused: usize = charged.taken.values().sum();
        let throttle_ms = self.buckets.lock().get_mut(&charged.quota.sharers).map_or(0, |bucket| {
            bucket.take(-(unused as f64));
            bucket.throttle_ms(charged.now_ms, charged.quota.limit)
        });
        let throttle_ms =
            if charged.is_throttled { i32::try_from(throttle_ms).unwrap_or(i32::MAX) } else { 0 };
        charged.complete(throttle_ms, response);
    }
}

/// The topics without an error.
fn changed(response: &Response) -> Vec<&str> {
    match response {
        Response::CreateTopics(response) => {
            response.topics.iter().filter(|t| t.error_code == 0).map(|t| t.name.as_str()).collect()
        }
        Response::CreatePartitions(response) => {
            response.results.iter().filter(|t| t.error_code == 0).map(|t| t.name.as_str()).collect()
        }
        Response::DeleteTopics(response) => {
            let deleted = response.responses.iter().filter(|t| t.error_code == 0);
            deleted.filter_map(|t| t.name.as_ref()).map(|name| name.as_str()).collect()
        }
        _ => Vec::new(),
    }
}

/// Charges each topic of the request. Removes the topics that are over the quota from the request, and
/// returns a response with their errors.
fn charge(
    image: &MetadataImage,
    default_partitions: usize,
    allowance: &mut Allowance<'_>,
    request: &mut Request,
) -> Option<Response> {
    let size = |count: i32| usize::try_from(count).unwrap_or(0);
    match request {
        Request::CreateTopics(request) => {
            let mut response = protocol::messages::CreateTopicsResponse::default();
            request.topics.retain(|topic| {
                let count = match topic.num_partitions {
                    _ if !topic.assignments.is_empty() => topic.assignments.len(),
                    -1 => default_partitions,
                    count => size(count),
                };
                let exists = image.topics.by_name(&topic.name).is_some();
                let is_allowed = exists || allowance.take(&topic.name, count);
                if !is_allowed {
                    let rejected = CreatableTopicResult::default().with_name(topic.name.clone());
                    response
                        .topics
                        .push(rejected.with_error_code(QUOTA_EXCEEDED).with_configs(Some(Vec::new())));
                }
                is_allowed
            });
            Some(response.into())
        }
        Request::CreatePartitions(request) => {
            let mut response = protocol::messages::CreatePartitionsResponse::default();
            request.topics.retain(|topic| {
                let known = image.topics.by_name(&topic.name).map_or(0, |topic| topic.partitions.len());
                let is_allowed = allowance.take(&topic.name, size(topic.count).saturating_sub(known));
                if !is_allowed {
                    let rejected = CreatePartitionsTopicResult::default().with_name(topic.name.clone());
                    response.results.push(rejected.with_error_code(QUOTA_EXCEEDED));
                }
                is_allowed
            });
            Some(response.into())
        }
        Request::DeleteTopics(request) => {
            let mut response = protocol::messages::DeleteTopicsResponse::default();
            let mut take = |found: Option<(&str, usize)>, rejected: DeletableTopicResult| {
                let is_allowed = found.is_none_or(|(name, count)| allowance.take(name, count));
                if !is_allowed {
                    response.responses.push(rejected.with_error_code(QUOTA_EXCEEDED));
                }
                is_allowed
            };
            let topics = &image.topics;
            request.topic_names.retain(|name| {
                let found = topics.by_name(name).map(|topic| (topic.name.as_str(), topic.partitions.len()));
                take(found, DeletableTopicResult::default().with_name(Some(name.clone())))
            });
            request.topics.retain(|topic| {
                let found = match &topic.name {
                    Some(name) => topics.by_name(name),
                    None => topics.by_id(topic.topic_id),
                };
                let rejected = DeletableTopicResult::default().with_topic_id(topic.topic_id);
                let found = found.map(|topic| (topic.name.as_str(), topic.partitions.len()));
                take(found, rejected.with_name(topic.name.clone()))
            });
            Some(response.into())
        }
        _ => None,
    }
}

impl Charged {
    /// Adds the refused topics and the throttle time to the response.
    fn complete(self, throttle_ms: i32, response: &mut Response) {
        match (response, self.rejected) {
            (Response::CreateTopics(response), Some(Response::CreateTopics(rejected))) => {
                response.throttle_time_ms = throttle_ms;
                response.topics.extend(rejected.topics);
            }
            (Response::CreatePartitions(response), Some(Response::CreatePartitions(rejected))) => {
                response.throttle_time_ms = throttle_ms;
                response.results.extend(rejected.results);
            }
            (Response::DeleteTopics(response), Some(Response::DeleteTopics(rejected))) => {
                response.throttle_time_ms = throttle_ms;
                response.responses.extend(rejected.responses);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata::image::QuotaEntity;
    use protocol::StrBytes;
    use protocol::messages::create_topics_request::CreatableTopic;
    use protocol::messages::{CreateTopicsRequest, CreateTopicsResponse, TopicName};

    use super::*;

    /// Matches what Apache Kafka 4.1.2 does with a limit of 1, for requests of 12 partitions, 1, 1 in an old
    /// version, and 1.
    ///
    /// The request that exceeds the quota still succeeds.
    #[test]
    fn exceeding_the_mutation_quota_throttles_later_requests() {
        let mut image = MetadataImage::empty();
        let entity = QuotaEntity::new(vec![("user".to_owned(), Some("ann".to_owned()))]);
        image.quotas.insert(entity, [(KEY.to_owned(), 1.0)].into_iter().collect());
        let quotas = MutationQuotas::default();
        let create = |version, now_ms, partitions| {
            let name = TopicName(StrBytes::from_static_str("t"));
            let topic = CreatableTopic::default().with_name(name).with_num_partitions(partitions);
            let mut request: Request = CreateTopicsRequest::default().with_topics(vec![topic]).into();
            let charged = quotas.charge(&image, ("ann", "c"), (version, now_ms), &mut request).unwrap();
            let Request::CreateTopics(left) = &request else { panic!("another request") };
            let created =
                left.topics.iter().map(|t| CreatableTopicResult::default().with_name(t.name.clone()));
            let mut response =
                Response::CreateTopics(CreateTopicsResponse::default().with_topics(created.collect()));
            quotas.refund_and_throttle(charged, &mut response);
            let Response::CreateTopics(response) = response else { panic!("another response") };
            (
                response.topics.iter().map(|topic| topic.error_code).find(|code| *code != 0),
                response.throttle_time_ms,
            )
        };
        assert_eq!(create(7, 0, 12), (None, 0));
        assert_eq!(create(7, 43, 1), (Some(89), 957));
        assert_eq!(create(5, 1034, 1), (None, 966));
        assert_eq!(create(7, 2001, 1), (None, 0));
        assert!(
            quotas.charge(&image, ("bob", "c"), (7, 0), &mut CreateTopicsRequest::default().into()).is_none()
        );
    }
}
