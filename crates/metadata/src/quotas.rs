//! Client quotas: which quota applies to a client, who shares it, and how long the client is throttled.
//!
//! This follows Kafka's `ClientQuotaManager`. Callers pass in the current time.

mod token_bucket;

use imbl::OrdMap;

use crate::image::QuotaEntity;
pub use token_bucket::TokenBucket;

/// The quotas of a cluster: for each entity, the values by quota key.
pub type Quotas = OrdMap<QuotaEntity, OrdMap<String, f64>>;

/// The clients that share one quota.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Sharers {
    /// The user, or `None` if the quota is shared across users.
    pub user: Option<String>,
    /// The client id, or `None` if the quota is shared across client ids.
    pub client_id: Option<String>,
}

/// The quota of a client.
#[derive(Clone, Debug, PartialEq)]
pub struct Quota {
    /// The limit. Its unit depends on the quota key, such as bytes per second for `producer_byte_rate`.
    pub limit: f64,
    /// The clients that share this quota.
    pub sharers: Sharers,
}

/// The entity type for users.
const USER: &str = "user";
/// The entity type for client ids.
const CLIENT_ID: &str = "client-id";

/// The entity type for IP addresses.
const IP: &str = "ip";

/// Finds the quota of type `key` that applies to a client. The most specific entity wins: user and client id,
/// then user and default client id, and so on. A user-only quota is shared by all clients of that user.
pub fn quota_of(quotas: &Quotas, key: &str, user: &str, client_id: &str) -> Option<Quota> {
    let (both, of_user, of_client) = ((true, true), (true, false), (false, true));
    let (named_user, named_client) = (Some(user), Some(client_id).filter(|id| !id.is_empty()));
    let candidates = [
        (both, named_user, named_client),
        (both, named_user, None),
        (of_user, named_user, None),
        (both, None, named_client),
        (both, None, None),
        (of_user, None, None),
        (of_client, None, named_client),
        (of_client, None, None),
    ];

    candidates.into_iter().find_map(|((has_user, has_client), user_name, client_name)| {
        // An empty client id matches no client-id quota, not even the default one.
        if has_client && named_client.is_none() {
            return None;
        }

        let part = |kind: &str, name: Option<&str>| (kind.to_owned(), name.map(str::to_owned));
        let parts =
            [has_user.then(|| part(USER, user_name)), has_client.then(|| part(CLIENT_ID, client_name))];
        let entity = QuotaEntity::new(parts.into_iter().flatten().collect());
        let limit = *quotas.get(&entity)?.get(key)?;

        let sharers = Sharers {
            user: has_user.then(|| user.to_owned()),
            client_id: has_client.then(|| client_id.to_owned()),
        };
        Some(Quota { limit, sharers })
    })
}

/// Returns whether this is a user or client-id entity, rather than an IP entity.
pub fn is_of_clients(entity: &QuotaEntity) -> bool {
    entity.parts().iter().any(|(kind, _)| kind == USER || kind == CLIENT_ID)
}

/// Returns each host's limit on new connections per second. The entry with host `None` is the default for all
/// other hosts.
pub fn connection_rates(quotas: &Quotas) -> Vec<(Option<String>, u32)> {
    let rate = |(entity, values): (&QuotaEntity, &OrdMap<String, f64>)| match entity.parts() {
        [(kind, host)] if kind == IP => Some((host.clone(), *values.get("connection_creation_rate")? as u32)),
        _ => None,
    };
    quotas.iter().filter_map(rate).collect()
}

#[cfg(test)]
mod tests {
    use protocol::throttle::rate::{Rate, Window};
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    struct Series {
        kind: String,
        limit: f64,
        /// The time in ms, the value, and the throttle time.
        steps: Vec<(u64, f64, u64)>,
    }

    #[test]
    fn throttle_times_match_apache_kafka() {
        let mut steps = 0;
        for line in include_str!("../testdata/rates-4.1.2.jsonl").lines() {
            let series: Series = serde_json::from_str(line).unwrap();
            let mut rate = Rate::new(Window::default());
            let mut bucket = TokenBucket::new(Window::default(), series.limit, 0);
            for (now_ms, value, expected) in series.steps {
                let throttle_ms = match series.kind.as_str() {
                    "rate" => rate.record(now_ms, value, series.limit),
                    "token bucket, strict" => match bucket.throttle_ms(now_ms, series.limit) {
                        0 => {
                            bucket.take(value);
                            0
                        }
                        throttle_ms => throttle_ms,
                    },
                    _ => {
                        bucket.throttle_ms(now_ms, series.limit);
                        bucket.take(value);
                        bucket.throttle_ms(now_ms, series.limit)
                    }
                };
                assert_eq!(throttle_ms, expected, "{} at {now_ms} in {line}", series.kind);
                steps += 1;
            }
        }
        assert_eq!(steps, 600);
    }

    #[test]
    fn most_specific_quota_applies() {
        let mut quotas = Quotas::new();
        let mut set = |parts: &[(&str, Option<&str>)], limit: f64| {
            let parts = parts.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned)));
            let values = OrdMap::from_iter([("producer_byte_rate".to_owned(), limit)]);
            quotas.insert(QuotaEntity::new(parts.collect()), values);
        };
        set(&[(USER, Some("ann"))], 1.0);
        set(&[(USER, None), (CLIENT_ID, Some("fast"))], 2.0);
        set(&[(CLIENT_ID, None)], 3.0);
        let found = |user, client| {
            let quota = quota_of(&quotas, "producer_byte_rate", user, client)?;
            Some((quota.limit, quota.sharers.user, quota.sharers.client_id))
        };
        let name = |name: &str| Some(name.to_owned());
        assert_eq!(found("ann", "fast"), Some((1.0, name("ann"), None)));
        assert_eq!(found("bob", "fast"), Some((2.0, name("bob"), name("fast"))));
        assert_eq!(found("bob", "slow"), Some((3.0, None, name("slow"))));
        assert_eq!(found("bob", ""), None);
        assert_eq!(quota_of(&quotas, "consumer_byte_rate", "ann", "fast"), None);
    }
}
