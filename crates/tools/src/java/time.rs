//! Points in time, as Apache Kafka's tools print and read them.

use jiff::Timestamp;
use jiff::tz::TimeZone;

/// The time of a log line.
pub(crate) fn log_time(time: Timestamp) -> String {
    time.to_zoned_datetime(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S,%3f").to_string()
}

/// The time in a report about speed.
pub(crate) fn perf_time(time: Timestamp) -> String {
    time.to_zoned_datetime(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S:%3f").to_string()
}

/// Milliseconds since 1970, as Java prints a `Date`.
pub(crate) fn date(ms: i64) -> String {
    let time = Timestamp::from_millisecond(ms).unwrap_or_default();
    time.to_zoned_datetime(TimeZone::system()).strftime("%a %b %d %H:%M:%S %Z %Y").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_timestamp_includes_milliseconds() {
        let time = log_time(Timestamp::from_millisecond(1_700_000_000_005).unwrap());
        assert!(time.ends_with(":20,005") && time.len() == "2023-11-14 22:13:20,005".len(), "{time}");
    }
}
