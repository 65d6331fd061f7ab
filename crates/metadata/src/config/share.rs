//! The settings of a share group (KIP-932) that partition leaders need.

use super::{Layers, Overrides, Value, group_key};

/// The settings of one share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareGroupConfig {
    /// `share.auto.offset.reset`.
    pub start: ShareStart,
    /// Whether `share.isolation.level` is `read_committed`.
    pub is_read_committed: bool,
    /// `share.record.lock.duration.ms`: how long a member holds the acquisition lock on a record.
    pub record_lock_ms: i32,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: i32,
    /// `share.partition.max.record.locks`.
    pub max_record_locks: i32,
    /// `share.renew.acknowledge.enable`.
    pub may_renew: bool,
    /// `errors.deadletterqueue.topic.name`, unless it is empty.
    pub dead_letter_queue: Option<String>,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub copies_dead_letters: bool,
}

/// Where a new share group begins to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareStart {
    /// At the first record.
    Earliest,
    /// After the last record.
    Latest,
    /// At the first record that is at most this many milliseconds old.
    Ago(i64),
}

impl ShareGroupConfig {
    /// Resolves the effective settings of a share group from its `overrides` and the broker's defaults.
    pub fn of(overrides: &dyn Overrides, layers: &Layers<'_>) -> Self {
        let value = |name| group_key(name).and_then(|key| layers.resource_value(overrides, key));
        let text = |name| value(name).map(|value| value.to_string()).unwrap_or_default();
        // Every integer key read below has a default, so a value is always present.
        let number = |name| match value(name) {
            Some(Value::Integer(number)) => i32::try_from(number).unwrap_or(i32::MAX),
            _ => i32::MAX,
        };
        let is_true = |name| value(name) == Some(Value::Boolean(true));

        Self {
            start: ShareStart::parse(&text("share.auto.offset.reset")).unwrap_or(ShareStart::Latest),
            is_read_committed: text("share.isolation.level").eq_ignore_ascii_case("read_committed"),
            record_lock_ms: number("share.record.lock.duration.ms"),
            delivery_count_limit: number("share.delivery.count.limit"),
            max_record_locks: number("share.partition.max.record.locks"),
            may_renew: is_true("share.renew.acknowledge.enable"),
            dead_letter_queue: Some(text("errors.deadletterqueue.topic.name"))
                .filter(|name| !name.is_empty()),
            copies_dead_letters: is_true("errors.deadletterqueue.copy.record.enable"),
        }
    }
}

impl ShareStart {
    /// Reads `earliest`, `latest`, or `by_duration:` with a duration such as `P1DT2H`. `None` for anything
    /// else.
    pub fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "earliest" => Some(Self::Earliest),
            "latest" => Some(Self::Latest),
            other => duration_ms(other.strip_prefix("by_duration:")?).map(Self::Ago),
        }
    }
}

/// Parses a lowercase ISO 8601 duration like Java's `Duration.parse`: `pNdtNhNmN.Ns`, without signs.
fn duration_ms(text: &str) -> Option<i64> {
    let text = text.strip_prefix('p')?;
    let (days, time) = text.split_once('t').map_or((text, None), |(days, time)| (days, Some(time)));
    if days.is_empty() && time.is_none() || time == Some("") {
        return None;
    }

    let mut total: i64 = 0;
    let mut add = |rest: &mut &str, unit: char, unit_ms: i64| -> Option<()> {
        let Some((number, after)) = rest.split_once(unit) else { return Some(()) };
        let (whole, fraction) = match unit {
            's' => number.split_once(['.', ',']).unwrap_or((number, "")),
            _ => (number, ""),
        };
        let is_number = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit());
        if whole.is_empty() || !is_number(whole) || !is_number(fraction) || fraction.len() > 9 {
            return None;
        }

        let millis = format!("{fraction:0<3}").get(..3)?.parse::<i64>().ok()?;
        total = whole.parse::<i64>().ok()?.checked_mul(unit_ms)?.checked_add(millis)?.checked_add(total)?;
        *rest = after;
        Some(())
    };

    let (mut days, mut time) = (days, time.unwrap_or_default());
    add(&mut days, 'd', 24 * 60 * 60 * 1_000)?;
    add(&mut time, 'h', 60 * 60 * 1_000)?;
    add(&mut time, 'm', 60 * 1_000)?;
    add(&mut time, 's', 1_000)?;
    (days.is_empty() && time.is_empty()).then_some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_auto_offset_reset_is_parsed_as_in_kafka() {
        let ago = |text| ShareStart::parse(&format!("by_duration:{text}"));
        for (text, ms) in [
            ("PT1S", 1_000),
            ("P2D", 172_800_000),
            ("p1dt1h1m1.5s", 90_061_500),
            ("PT0.000000001S", 0),
            ("PT10M", 600_000),
        ] {
            assert_eq!(ago(text), Some(ShareStart::Ago(ms)), "{text}");
        }
        for text in ["", "P", "PT", "P1DT", "1D", "PT1D", "PT1S1H", "P-1D", "PT1.1H", "PT99999999999999999H"]
        {
            assert_eq!(ago(text), None, "{text}");
        }
        assert_eq!(ShareStart::parse("Earliest"), Some(ShareStart::Earliest));
        assert_eq!(ShareStart::parse("none"), None);
    }
}
