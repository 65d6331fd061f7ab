//! `/log_dir_event_notification/log_dir_event_…`: a broker tells the controller that one of its log
//! directories failed. The znode is sequential; the controller deletes it.
//!
//! ISR change notifications (`/isr_change_notification/isr_change_…`) use the codec
//! [`super::PartitionsZnode`] instead. Only partition leaders older than Kafka 2.7 write those notifications.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ZnodeError, from_json, to_json};

const KIND: &str = "event of a log directory";
const LOG_DIR_FAILURE: i32 = 1;

/// The id of a broker with a failed log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogDirEventZnode(pub i32);

#[derive(Serialize, Deserialize)]
struct Json {
    version: i32,
    broker: i32,
    event: i32,
}

impl LogDirEventZnode {
    /// The path prefix, to which ZooKeeper appends a sequence number.
    pub const PATH: &str = "/log_dir_event_notification/log_dir_event_";

    /// Encodes the data of the znode.
    pub fn encode(self) -> Bytes {
        to_json(&Json { version: 1, broker: self.0, event: LOG_DIR_FAILURE })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        from_json(KIND, data).map(|json: Json| Self(json.broker))
    }
}
