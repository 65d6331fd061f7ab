//! The versions of the APIs in older releases of Apache Kafka, for `minikafka dev --apis`.
//!
//! Source: `ApiMessageType.highestSupportedVersion` of each release's kafka-clients, without unstable
//! versions.

use std::str::FromStr;

use protocol::messages::ApiVersionsResponse;

/// An older release of Apache Kafka. It is parsed from its name, such as `2.8` or `2.8.1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release(&'static (&'static str, &'static [i8]));

/// One pair for each Kafka release: its name, and the highest version that it supports of each API. The
/// versions are indexed by API key, and -1 means that the release lacks the API.
static RELEASES: [(&str, &[i8]); 16] = [
    (
        "2.8",
        &[
            9, 12, 6, 11, 5, 3, 7, 3, 8, 7, 3, 7, 4, 4, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 3, 3, 3, 1, 3, 2, 2, 2,
            4, 2, 2, 2, 2, 3, 2, 2, 2, 2, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
            0,
        ],
    ),
    (
        "3.0",
        &[
            9, 12, 7, 11, 5, 3, 7, 3, 8, 8, 4, 7, 4, 4, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 3, 3, 3, 1, 3, 2, 2, 2,
            4, 2, 2, 2, 2, 3, 2, 2, 2, 2, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
            0, 0, 0, 0,
        ],
    ),
    (
        "3.1",
        &[
            9, 13, 7, 12, 5, 3, 7, 3, 8, 8, 4, 7, 4, 4, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 3, 3, 3, 1, 3, 2, 2, 2,
            4, 2, 2, 2, 2, 3, 2, 2, 2, 2, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
            0, 0, 0, 0,
        ],
    ),
    (
        "3.2",
        &[
            9, 13, 7, 12, 6, 3, 7, 3, 8, 8, 4, 9, 4, 5, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 3, 3, 3, 1, 3, 2, 2, 2,
            4, 2, 2, 3, 2, 3, 2, 2, 2, 2, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0,
            0, 0, 0, 0,
        ],
    ),
    (
        "3.3",
        &[
            9, 13, 7, 12, 6, 3, 7, 3, 8, 8, 4, 9, 4, 5, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 3, 3, 3, 1, 3, 3, 3, 3,
            4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 1, 2, 1, 0, 0, 0, 0, 0, 0,
            0, 0, 0, 0,
        ],
    ),
    (
        "3.4",
        &[
            9, 13, 7, 12, 7, 4, 8, 3, 8, 8, 4, 9, 4, 5, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 3, 3, 3, 1, 3, 3, 3, 3,
            4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 1, 2, 1, 0, 0, 0, 0, 1, 0,
            0, 0, 0, 0,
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
        "3.6",
        &[
            9, 15, 8, 12, 7, 4, 8, 3, 8, 8, 4, 9, 4, 5, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 4, 3, 3, 1, 3, 3, 3, 3,
            4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 1, 3, 1, 0, 0, 0, 0, 1, 0,
            0, 0, 0, 0,
        ],
    ),
    (
        "3.7",
        &[
            10, 16, 8, 12, 7, 4, 8, 3, 9, 9, 4, 9, 4, 5, 5, 5, 4, 1, 3, 7, 6, 2, 4, 4, 4, 3, 3, 1, 3, 3, 3,
            3, 4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 1, 3, 1, 0, 0, 1, 0, 3,
            1, 0, 0, 0, 0, 0, -1, 0, 0, 0, 0, 0,
        ],
    ),
    (
        "3.8",
        &[
            11, 16, 8, 12, 7, 4, 8, 3, 9, 9, 5, 9, 4, 5, 5, 5, 5, 1, 3, 7, 6, 2, 5, 4, 5, 4, 4, 1, 4, 3, 3,
            3, 4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 1, 3, 1, 0, 0, 1, 0, 3,
            1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0,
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
    (
        "4.0",
        &[
            12, 17, 10, 13, -1, -1, -1, -1, 9, 9, 6, 9, 4, 5, 5, 6, 5, 1, 4, 7, 6, 2, 5, 4, 5, 4, 5, 1, 5, 3,
            3, 3, 4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 0, 0, 0, 1, 1, 0, 0, 2, 1, 1, 2, 3, 2, 0, 1, 2, 0,
            4, 1, 0, 0, 1, 0, 1, 1, 0, 0, 0, 0, 0, 0, -1, -1, -1, -1, 0, 0, 0,
        ],
    ),
    (
        "4.1",
        &[
            13, 18, 10, 13, -1, -1, -1, -1, 9, 9, 6, 9, 4, 5, 5, 6, 5, 1, 4, 7, 6, 2, 5, 4, 5, 4, 5, 1, 5, 3,
            3, 3, 4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 1, 0, 0, 1, 1, 0, 0, 2, 1, 1, 2, 3, 2, 0, 1, 2, 0,
            4, 1, 0, 0, 2, 0, 1, 1, 0, 0, 0, 0, 1, 0, 1, 1, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, -1, -1, 0, 0, 0,
        ],
    ),
    (
        "4.2",
        &[
            13, 18, 11, 13, -1, -1, -1, -1, 10, 10, 6, 9, 4, 5, 5, 6, 5, 1, 4, 7, 6, 2, 5, 4, 5, 4, 5, 2, 5,
            3, 3, 3, 4, 2, 2, 4, 2, 3, 3, 2, 2, 3, 2, 2, 1, 1, 0, 0, 1, 1, 0, 0, 2, 1, 1, 2, 3, 2, 0, 1, 2,
            0, 4, 1, 0, 0, 2, 0, 1, 1, 0, 0, 0, 0, 1, 0, 1, 1, 2, 2, 1, 0, 0, 0, 0, 1, 0, 1, 0, 0, 1, 0, 0,
        ],
    ),
    (
        "4.3",
        &[
            13, 18, 11, 13, -1, -1, -1, -1, 10, 10, 6, 9, 4, 5, 5, 6, 5, 1, 4, 7, 6, 2, 5, 4, 5, 4, 5, 2, 5,
            3, 3, 3, 4, 2, 2, 5, 2, 3, 3, 2, 2, 3, 2, 2, 1, 1, 0, 0, 1, 1, 0, 0, 2, 1, 1, 2, 3, 2, 0, 1, 2,
            0, 4, 2, 0, 0, 2, 0, 1, 1, 0, 0, 0, 0, 1, 0, 1, 1, 2, 2, 1, 0, 0, 0, 0, 1, 0, 1, 0, 0, 1, 0, 0,
        ],
    ),
    (
        "4.4",
        &[
            13, 18, 11, 13, -1, -1, -1, -1, 10, 10, 6, 9, 4, 5, 5, 6, 5, 1, 5, 7, 6, 2, 5, 4, 5, 4, 5, 2, 6,
            3, 3, 3, 4, 2, 2, 5, 2, 3, 3, 2, 2, 3, 3, 2, 1, 1, 0, 0, 1, 1, 0, 0, 2, 1, 1, 2, 3, 2, 0, 1, 2,
            0, 4, 2, 0, 0, 2, 0, 1, 1, 0, 0, 0, 0, 1, 0, 1, 1, 2, 2, 1, 0, 0, 0, 0, 1, 0, 1, 1, 1, 1, 0, 0,
            0, 0,
        ],
    ),
];

impl FromStr for Release {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let minor = match name.rsplit_once('.') {
            Some((minor, patch)) if minor.contains('.') && patch.parse::<u8>().is_ok() => minor,
            _ => name,
        };
        let known = RELEASES.iter().find(|(known, _)| *known == minor);
        known.map(Self).ok_or_else(|| {
            format!("the supported releases are {}", RELEASES.map(|(name, _)| name).join(", "))
        })
    }
}

impl Release {
    /// Removes everything from an ApiVersions response that this release does not support: APIs, versions and
    /// features.
    pub(crate) fn narrow(self, response: &mut ApiVersionsResponse) {
        response.api_keys.retain_mut(|api| {
            let highest = usize::try_from(api.api_key).ok().and_then(|key| self.0.1.get(key));
            api.max_version = api.max_version.min(highest.map_or(-1, |highest| i16::from(*highest)));
            api.min_version <= api.max_version
        });

        // Hide the features for releases before 4.0. A producer that sees `transaction.version` would use
        // transactions v2 and stop sending AddPartitionsToTxn. But those releases offer only older versions
        // of Produce, with which the producer must add its partitions itself.
        if self.0.0.starts_with(['2', '3']) {
            response.supported_features.clear();
            response.finalized_features.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_may_be_named_with_its_patch_number() {
        let names = ["2.8.1", "3.7", "4.0.0", "2.7", "3", "3.7.x"];
        let parsed = names.map(|name| name.parse().ok().map(|release: Release| release.0.0));
        assert_eq!(parsed, [Some("2.8"), Some("3.7"), Some("4.0"), None, None, None]);
    }
}
