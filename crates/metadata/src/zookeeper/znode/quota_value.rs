//! The text format of quota values in the configs of users, client ids and IP addresses.

/// Formats the value of the quota `key`: byte and connection rates as integers, and others like a Java
/// double.
pub fn quota_text(key: &str, value: f64) -> String {
    match key {
        // The largest quota, Java's `Long.MAX_VALUE`, rounds up to 2^63 as a double. The saturating cast
        // turns it back into a valid long.
        "producer_byte_rate" | "consumer_byte_rate" | "connection_creation_rate" => {
            (value.round() as i64).to_string()
        }
        _ => protocol::java::double(value),
    }
}

/// Parses a quota value. Returns `None` if the text is not a number.
pub fn parse_quota(text: &str) -> Option<f64> {
    text.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotas_are_formatted_as_in_java() {
        assert_eq!(quota_text("producer_byte_rate", 77_000_000.0), "77000000");
        for (value, text) in [(50.0, "50.0"), (0.5, "0.5"), (1e7, "1.0E7"), (12_345_678.0, "1.2345678E7")] {
            assert_eq!(quota_text("request_percentage", value), text);
            assert_eq!(parse_quota(text), Some(value));
        }
    }

    /// Apache Kafka does not start if it cannot read a quota.
    #[test]
    fn extreme_quotas_are_written_in_a_form_that_java_parses() {
        for (key, value, text) in [
            ("request_percentage", f64::INFINITY, "Infinity"),
            ("request_percentage", f64::NAN, "NaN"),
            ("producer_byte_rate", f64::NAN, "0"),
            ("producer_byte_rate", i64::MAX as f64, "9223372036854775807"),
        ] {
            assert_eq!(quota_text(key, value), text);
        }
        assert_eq!(parse_quota("Infinity"), Some(f64::INFINITY));
    }
}
