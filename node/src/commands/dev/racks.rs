//! The racks of `dev`, and the timeouts that depend on the delay between them.

use std::collections::BTreeMap;
use std::time::Duration;

use dev::RACK_DELAY_MAX;

/// Each timeout grows by this many one-way delays. Five round trips leave room to open a new connection and
/// to repeat a request on it.
const DELAYS_PER_TIMEOUT: u32 = 10;

/// The timeouts that an exchange between two nodes must fit into. Those that `dev` does not shorten come with
/// Kafka's default, in milliseconds.
const TIMEOUTS: [(&str, Option<u128>); 5] = [
    ("replica.lag.time.max.ms", None),
    ("broker.session.timeout.ms", None),
    ("controller.quorum.fetch.timeout.ms", None),
    ("controller.quorum.election.timeout.ms", Some(1000)),
    ("controller.quorum.request.timeout.ms", Some(2000)),
];

/// Rejects a value of `--rack-delay` that is too long or would have no effect.
pub(super) fn check_delay(racks: &[String], delay: Duration) -> Result<(), String> {
    let why = if delay > RACK_DELAY_MAX {
        format!("the delay must not exceed {RACK_DELAY_MAX:?}")
    } else if racks.is_empty() && !delay.is_zero() {
        "the brokers have no racks. Add --racks a,b,c".to_owned()
    } else {
        return Ok(());
    };
    Err(format!("--rack-delay {}: {why}", humantime::format_duration(delay)))
}

/// Returns the rack of each node that has one. The user's `broker.rack` overrides `--racks`.
pub(super) fn of_nodes(
    ids: impl Iterator<Item = i32>,
    racks: &[String],
    user_properties: &BTreeMap<String, String>,
) -> BTreeMap<i32, String> {
    let racks = user_properties.get("broker.rack").map_or(racks, std::slice::from_ref);
    let racks = racks.iter().cycle().map(|rack| rack.trim().to_owned());
    ids.zip(racks).filter(|(_, rack)| !rack.is_empty()).collect()
}

/// Lengthens the timeouts among a node's default properties, so that the delay causes no failover.
pub(super) fn lengthen_timeouts(defaults: &mut BTreeMap<String, String>, delay: Duration) {
    if delay.is_zero() {
        return;
    }

    let has_quorum = defaults.contains_key("process.roles");
    for (key, kafka_default) in TIMEOUTS {
        let shortened = defaults.get(key).and_then(|ms| ms.parse().ok());
        if let Some(ms) = shortened.or(kafka_default.filter(|_| has_quorum)) {
            defaults.insert(key.to_owned(), (ms + (delay * DELAYS_PER_TIMEOUT).as_millis()).to_string());
        }
    }
}
