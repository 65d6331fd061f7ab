//! The versions of the APIs in older releases of Apache Kafka, for `minikafka dev --apis`.
//!
//! Source: `ApiMessageType.highestSupportedVersion` of kafka-clients 2.8.2, 3.5.2 and 3.9.2, without unstable versions.

use std::str::FromStr;

use protocol::messages::ApiVersionsResponse;

/// An older release of Apache Kafka. It is parsed from its name, such as `2.8`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release(&'static (&'static str, &'static [i8]));

/// The name of each release, and the highest version of each API by its key. -1 if it lacks the API.
static RELEASES: [(&str, &[i8]); 3] = [
    (
        "2.8",
        &[
            9, 12, 6, 11, 5, 3, 7, 3, 8, 7, 3, 7, 4, 4, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 3, 3, 3, 1, 3, 2, 2, 2,
            4, 2, 2, 2, 2, 3, 2, 2, 2, 2, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
            0,
        ],
    ),
    (
        "3.5",
        &[
            9, 15, 8, 12, 7, 4, 8, 3, 8, 8, 4, 9, 4, 5, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 3, 3, 3, 1, 3, 3, 3, 3,
            4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 1, 3, 1, 0, 0, 0, 0, 1, 0,
            0, 0, 0, 0,
        ],
    ),
    (
        "3.9",
        &[
            11, 17, 9, 12, 7, 4, 8, 3, 9, 9, 6, 9, 4, 5, 5, 5, 5, 1, 4, 7, 6, 2, 5, 4, 5, 4, 4, 1, 4, 3, 3,
            3, 4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 1, 1, 1, 2, 3, 1, 0, 1, 1, 0, 4,
            1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, -1, -1, -1, -1, 0, 0, 0,
        ],
    ),
];

impl FromStr for Release {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let known = RELEASES.iter().find(|(known, _)| *known == name);
        known.map(Self).ok_or_else(|| {
            format!("the supported releases are {}", RELEASES.map(|(name, _)| name).join(", "))
        })
    }
}

impl Release {
    /// Takes out of a response what this release does not have.
    pub(crate) fn narrow(self, response: &mut ApiVersionsResponse) {
        response.api_keys.retain_mut(|api| {
            let highest = usize::try_from(api.api_key).ok().and_then(|key| self.0.1.get(key));
            api.max_version = api.max_version.min(highest.map_or(-1, |highest| i16::from(*highest)));
            api.min_version <= api.max_version
        });
        // A producer that sees `transaction.version` leaves out requests that the older versions of Produce need.
        response.supported_features.clear();
        response.finalized_features.clear();
    }
}
