//! Checks that a broker can drop a registry's delayed write.
//!
//! Kafka drops that write only while it remembers the producer id of the write that came first. Each of the
//! two can be delayed until the broker closes its connection as idle, and the id's expiration counts from the
//! timestamp of its batch.

const IDLE: &str = "connections.max.idle.ms";
/// Before Kafka 3.4, the second one applies to producer ids too.
const EXPIRATIONS: [&str; 2] = ["producer.id.expiration.ms", "transactional.id.expiration.ms"];
/// The broker configs that [`check`] needs.
pub(crate) const KEYS: [&str; 3] = [IDLE, EXPIRATIONS[0], EXPIRATIONS[1]];

/// `config` returns the value of a broker config. A broker that does not report one is assumed to have safe
/// values.
pub(crate) fn check(broker: i32, config: impl Fn(&str) -> Option<i64>) -> Result<(), String> {
    let expiration = EXPIRATIONS.into_iter().find_map(|key| Some((key, config(key)?)));
    let (Some((key, expiration)), Some(idle)) = (expiration, config(IDLE)) else { return Ok(()) };

    // A negative value means that connections are never closed. Kafka's expirations are 32-bit numbers.
    let remedy = match i32::try_from(idle.saturating_mul(2)) {
        Ok(bound @ 0..) if expiration > bound.into() => return Ok(()),
        Ok(bound @ 0..) => format!("Raise {key} above {bound}"),
        _ => format!("Set {IDLE} to a positive value below half of {key}"),
    };
    Err(format!(
        "broker {broker} has {key}={expiration} and {IDLE}={idle}, so a delayed write could replace a schema. {remedy}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_accepted(values: [Option<i64>; 3]) -> bool {
        check(1, |key| values[KEYS.iter().position(|known| *known == key).unwrap()]).is_ok()
    }

    #[test]
    fn producer_id_must_outlast_two_idle_connections() {
        assert!(is_accepted([Some(600_000), Some(86_400_000), Some(1)]));
        assert!(is_accepted([Some(600_000), Some(1_200_001), None]));
        assert!(!is_accepted([Some(600_000), Some(1_200_000), Some(604_800_000)]));
        assert!(!is_accepted([Some(-1), Some(86_400_000), None]));
        assert!(!is_accepted([Some(i64::MAX), Some(86_400_000), None]));
    }

    #[test]
    fn older_broker_is_judged_by_its_transactional_id_expiration() {
        assert!(is_accepted([Some(600_000), None, Some(604_800_000)]));
        assert!(!is_accepted([Some(600_000), None, Some(60_000)]));
    }
}
