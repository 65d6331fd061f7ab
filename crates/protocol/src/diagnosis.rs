//! What a minikafka broker adds to DescribeLogDirs for `minikafka cluster`, because Kafka's protocol cannot
//! express it.
//!
//! The additions are tagged fields (KIP-482), which other brokers ignore. A response has them only if its
//! request asks for them, so other clients get the same bytes as from Apache Kafka.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::messages::describe_log_dirs_response::DescribeLogDirsResult;
use crate::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};

/// Kafka numbers its own tags from 0.
const DEPTH_TAG: i32 = 20_000;
const RESERVED_TAG: i32 = 20_000;
const STRAYS_TAG: i32 = 20_001;
const DAMAGED_TAG: i32 = 20_002;
const UNREACHABLE_TAG: i32 = 20_000;
const INVALID_CERTIFICATES_TAG: i32 = 20_001;
const EXPIRING_CERTIFICATES_TAG: i32 = 20_002;

/// How much the broker is asked to add.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// The [`DirDetails`] of each directory, and the [`CertificateNotices`].
    Dirs = 0,
    /// Also the peers that the broker cannot reach. It tries each of them before it responds.
    Peers = 1,
}

impl Depth {
    /// A request for all replicas, with these additions.
    pub fn request(self) -> DescribeLogDirsRequest {
        let request = DescribeLogDirsRequest::default().with_topics(None);
        request.with_unknown_tagged_field(DEPTH_TAG, Bytes::from(vec![self as u8]))
    }

    /// What a request asks for. `None` for an ordinary one.
    pub fn of(request: &DescribeLogDirsRequest) -> Option<Self> {
        let depth = *request.unknown_tagged_fields.get(&DEPTH_TAG)?.first()?;
        Some(if depth == Self::Dirs as u8 { Self::Dirs } else { Self::Peers })
    }
}

/// The additions for one log directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirDetails {
    /// `log.dir.reserved.space` in bytes.
    pub reserved_bytes: u64,
    /// The names of the folders that contain records, but belong to no topic or to other brokers.
    pub strays: Vec<String>,
    /// The damaged records, such as `orders-0 at offsets 5 to 9`.
    pub damaged: Vec<String>,
}

impl DirDetails {
    /// Adds the details to a directory's result.
    pub fn write(&self, result: &mut DescribeLogDirsResult) {
        let fields = &mut result.unknown_tagged_fields;
        fields.insert(RESERVED_TAG, Bytes::copy_from_slice(&self.reserved_bytes.to_be_bytes()));
        fields.insert(STRAYS_TAG, self.strays.join("/").into());
        fields.insert(DAMAGED_TAG, self.damaged.join("/").into());
    }

    /// The details in a directory's result, if it has any.
    pub fn read(result: &DescribeLogDirsResult) -> Option<Self> {
        let fields = &result.unknown_tagged_fields;
        let reserved = field(fields, RESERVED_TAG).first_chunk().copied()?;
        let list = |tag| {
            String::from_utf8_lossy(field(fields, tag)).split_terminator('/').map(str::to_owned).collect()
        };
        Some(Self {
            reserved_bytes: u64::from_be_bytes(reserved),
            strays: list(STRAYS_TAG),
            damaged: list(DAMAGED_TAG),
        })
    }
}

/// The certificates of a broker that need attention, each described in one line. The broker judges them,
/// because it has the clock that its peers are most likely to share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateNotices {
    /// Those that peers reject, because they are expired or not yet valid.
    pub invalid: Vec<String>,
    /// Those that should be renewed.
    pub expiring: Vec<String>,
}

impl CertificateNotices {
    /// Adds the notices to a response.
    pub fn write(&self, response: &mut DescribeLogDirsResponse) {
        let lists = [(INVALID_CERTIFICATES_TAG, &self.invalid), (EXPIRING_CERTIFICATES_TAG, &self.expiring)];
        for (tag, lines) in lists.into_iter().filter(|(_, lines)| !lines.is_empty()) {
            response.unknown_tagged_fields.insert(tag, lines.join("\n").into());
        }
    }

    /// The notices in a response.
    pub fn read(response: &DescribeLogDirsResponse) -> Self {
        let lines = |tag| {
            let text = String::from_utf8_lossy(field(&response.unknown_tagged_fields, tag));
            text.lines().map(str::to_owned).collect()
        };
        Self { invalid: lines(INVALID_CERTIFICATES_TAG), expiring: lines(EXPIRING_CERTIFICATES_TAG) }
    }
}

/// A server that a broker depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    /// The ensemble, in ZooKeeper mode.
    ZooKeeper,
    /// Another broker, on the inter-broker listener.
    Broker(i32),
}

/// Adds the peers that the broker cannot reach to a response. ZooKeeper has the id -1.
pub fn write_unreachable(response: &mut DescribeLogDirsResponse, peers: &[Peer]) {
    let id = |peer: &Peer| if let Peer::Broker(id) = peer { *id } else { -1 };
    let ids: Vec<u8> = peers.iter().map(id).flat_map(i32::to_be_bytes).collect();
    response.unknown_tagged_fields.insert(UNREACHABLE_TAG, ids.into());
}

/// The peers that the broker cannot reach. `None` if it has not tried them.
pub fn read_unreachable(response: &DescribeLogDirsResponse) -> Option<Vec<Peer>> {
    let (ids, _) = response.unknown_tagged_fields.get(&UNREACHABLE_TAG)?.as_chunks();
    let peer = |id: i32| if id < 0 { Peer::ZooKeeper } else { Peer::Broker(id) };
    Some(ids.iter().copied().map(i32::from_be_bytes).map(peer).collect())
}

fn field(fields: &BTreeMap<i32, Bytes>, tag: i32) -> &[u8] {
    fields.get(&tag).map_or(&[], |bytes| bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn additions_are_read_back_and_are_empty_in_kafkas_messages() {
        let (mut response, mut result) =
            (DescribeLogDirsResponse::default(), DescribeLogDirsResult::default());
        assert_eq!(Depth::of(&DescribeLogDirsRequest::default()), None);
        assert_eq!((read_unreachable(&response), DirDetails::read(&result)), (None, None));

        let details = DirDetails {
            reserved_bytes: 7,
            strays: vec!["a-0.1-stray".into(), "b-0.2-stray".into()],
            damaged: vec!["c-0 at offsets 5 to 9".into()],
        };
        let peers = vec![Peer::ZooKeeper, Peer::Broker(0)];
        details.write(&mut result);
        write_unreachable(&mut response, &peers);

        assert_eq!(Depth::of(&Depth::Peers.request()), Some(Depth::Peers));
        assert_eq!((read_unreachable(&response), DirDetails::read(&result)), (Some(peers), Some(details)));
    }
}
