//! The validity period of a certificate, when to warn about its end, and how to say so.
//!
//! All times are in seconds since the Unix epoch.

use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

use crate::certificate_name;

/// How long before its end a long-lived certificate is reported.
const MAX_NOTICE_SECONDS: i64 = 30 * 24 * 60 * 60;
/// The longest subject in a message, which may be about the certificate of a stranger.
const MAX_SUBJECT_CHARACTERS: usize = 256;

/// The subject of a certificate, and its validity period.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lifetime {
    /// The subject, on one line.
    pub subject: String,
    /// The first second in which the certificate is valid.
    pub not_before: i64,
    /// The last second in which it is valid.
    pub not_after: i64,
}

impl Lifetime {
    /// Reads a certificate of any version. `None` if it cannot be parsed.
    pub fn of(certificate: &[u8]) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        let subject = certificate_name::subject(certificate).unwrap_or_default();
        let printable = subject.chars().map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c });
        Some(Self {
            subject: printable.take(MAX_SUBJECT_CHARACTERS).collect(),
            not_before: parsed.validity().not_before.timestamp(),
            not_after: parsed.validity().not_after.timestamp(),
        })
    }

    /// Whether the certificate is valid at this time.
    pub fn is_valid(&self, now: i64) -> bool {
        (self.not_before..=self.not_after).contains(&now)
    }

    /// Whether the certificate is invalid, or in its last 30 days and the last quarter of its life. Automatic
    /// renewal usually happens when a third is left, so it causes no warning while it works.
    pub fn needs_attention(&self, now: i64) -> bool {
        let notice = MAX_NOTICE_SECONDS.min((self.not_after - self.not_before) / 4);
        !self.is_valid(now) || self.not_after - now < notice
    }

    /// For example, `certificate "CN=kafka" expired on 2030-01-31 12:00:00 UTC`.
    pub fn describe(&self, now: i64) -> String {
        let (verb, time) = match now {
            _ if now < self.not_before => ("is not valid before", self.not_before),
            _ if now > self.not_after => ("expired on", self.not_after),
            _ => ("expires on", self.not_after),
        };
        format!("certificate \"{}\" {verb} {}", self.subject, date(time))
    }
}

fn date(seconds: i64) -> String {
    let Ok(time) = ASN1Time::from_timestamp(seconds) else { return seconds.to_string() };
    let time = time.to_datetime();
    let (hour, minute, second) = time.to_hms();
    format!("{} {hour:02}:{minute:02}:{second:02} UTC", time.date())
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * 60 * 60;

    fn lasting(days: i64) -> Lifetime {
        Lifetime { subject: "CN=a".to_owned(), not_before: 0, not_after: days * DAY }
    }

    #[test]
    fn notice_is_thirty_days_or_a_quarter_of_a_short_life() {
        for (days, last_quiet_day) in [(365, 335), (80, 60), (4, 3)] {
            assert!(!lasting(days).needs_attention(last_quiet_day * DAY));
            assert!(lasting(days).needs_attention(last_quiet_day * DAY + 1));
        }
        assert!(lasting(365).needs_attention(-1));
    }

    #[test]
    fn description_has_the_subject_and_the_date_that_matters() {
        let described = |now| lasting(1).describe(now);
        assert_eq!(described(-1), "certificate \"CN=a\" is not valid before 1970-01-01 00:00:00 UTC");
        assert_eq!(described(DAY), "certificate \"CN=a\" expires on 1970-01-02 00:00:00 UTC");
        assert_eq!(described(DAY + 1), "certificate \"CN=a\" expired on 1970-01-02 00:00:00 UTC");
    }
}
