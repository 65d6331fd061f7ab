//! The operations on a log that the replication code needs.
//!
//! A running broker uses [`storage::Log`]. A simulation provides a log in memory that can crash.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use storage::leader_epochs::LeaderEpochs;
use storage::{AppendArgs, AppendError, AppendInfo, DoomedFiles, Log, LogConfig, StorageError};

/// Which records a replica's log may have lost while its node was down, for example in a crash. The value is
/// kept until the replica becomes the leader or rejoins the ISR.
#[cfg_attr(
    not(feature = "simulation"),
    expect(unreachable_pub, reason = "only a simulation brings a log of its own")
)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The log is complete.
    None,
    /// The log may have lost records that were not on the disk yet, because the node did not stop cleanly.
    Possible,
    /// The log has probably lost its last records: other replicas may have committed records beyond its end.
    Tail,
    /// Records are missing or damaged from this offset on, and the log continues after them.
    Hole(i64),
}

impl Loss {
    /// Classifies a missing record at `offset` in a log that ends at `log_end`: a hole if the log continues
    /// after it, and otherwise a lost tail.
    #[cfg_attr(
        not(feature = "simulation"),
        expect(unreachable_pub, reason = "only a simulation brings a log of its own")
    )]
    pub fn at(offset: i64, log_end: i64) -> Self {
        if offset < log_end { Self::Hole(offset) } else { Self::Tail }
    }

    /// The first offset that is known to be missing in a log that ends at `log_end`.
    pub(crate) fn first_offset(self, log_end: i64) -> Option<i64> {
        match self {
            Self::None | Self::Possible => None,
            Self::Tail => Some(log_end),
            Self::Hole(offset) => Some(offset),
        }
    }

    /// Whether there is concrete evidence that records are missing. An unclean shutdown alone is not such
    /// evidence.
    pub(crate) fn is_known(self) -> bool {
        matches!(self, Self::Tail | Self::Hole(_))
    }
}

/// Declares the trait, and implements it for [`storage::Log`] with the methods of the same names.
macro_rules! replica_log {
    ($(#[$attribute:meta])*
     reads { $($(#[$read_doc:meta])* fn $read:ident(&$this:ident $(, $read_arg:ident: $read_type:ty)*) $(-> $read_result:ty)?;)+ }
     writes { $($(#[$write_doc:meta])* fn $write:ident(&mut $that:ident $(, $write_arg:ident: $write_type:ty)*) $(-> $write_result:ty)?;)+ }) => {
        $(#[$attribute])*
        pub trait ReplicaLog {
            $($(#[$read_doc])* fn $read(&self $(, $read_arg: $read_type)*) $(-> $read_result)?;)+
            $($(#[$write_doc])* fn $write(&mut self $(, $write_arg: $write_type)*) $(-> $write_result)?;)+
        }

        impl ReplicaLog for Log {
            $(fn $read(&self $(, $read_arg: $read_type)*) $(-> $read_result)? {
                self.$read($($read_arg),*)
            })+
            $(fn $write(&mut self $(, $write_arg: $write_type)*) $(-> $write_result)? {
                self.$write($($write_arg),*)
            })+
        }
    };
}

replica_log! {
    /// The log of one replica. See [`storage::Log`].
    #[cfg_attr(
        not(feature = "simulation"),
        expect(unreachable_pub, reason = "only a simulation brings a log of its own")
    )]
    reads {
        /// The directory of the log.
        fn dir(&self) -> &Path;
        /// The first offset that can be read.
        fn log_start_offset(&self) -> i64;
        /// The first offset in the files. It may be below the log start.
        fn first_segment_base_offset(&self) -> i64;
        /// The offset of the next record.
        fn log_end_offset(&self) -> i64;
        /// Everything below this offset is on the disk.
        fn recovery_point(&self) -> i64;
        /// The first offset of the oldest open transaction.
        fn first_unstable_offset(&self) -> Option<i64>;
        /// The last leader epoch.
        fn latest_epoch(&self) -> Option<i32>;
        /// The leader epoch of the record at `offset`.
        fn epoch_for_offset(&self, offset: i64) -> Option<i32>;
        /// Whether the log is missing records in the middle, and all the missing records are below `offset`.
        fn lacks_only_below(&self, offset: i64) -> bool;
        /// The largest known epoch that is not above `epoch`, and its end offset.
        fn end_offset_for_epoch(&self, epoch: i32) -> Option<(i32, i64)>;
        /// The leader epochs that the log knew before the node started, including epochs that had no records
        /// or whose records have been lost.
        fn epochs_before_open(&self) -> &LeaderEpochs;
    }
    writes {
        /// Applies new settings.
        fn set_config(&mut self, config: Arc<LogConfig>);
        /// Sets the high watermark, and limits it to the range of the log. Returns the new value.
        fn set_high_watermark(&mut self, offset: i64) -> i64;
        /// Records the start of a leader epoch on disk.
        ///
        /// # Errors
        /// The disk failed.
        fn assign_leader_epoch(&mut self, epoch: i32, start_offset: i64) -> Result<(), StorageError>;
        /// Records the start of a leader epoch in memory. It is written to disk before the next record.
        fn note_leader_epoch(&mut self, epoch: i32, start_offset: i64);
        /// Appends a client's batches, and assigns their offsets and leader epoch.
        ///
        /// # Errors
        /// Nothing was appended.
        fn append_as_leader(&mut self, records: &mut [u8], args: AppendArgs) -> Result<AppendInfo, AppendError>;
        /// Appends batches of the leader unchanged.
        ///
        /// # Errors
        /// The offsets do not continue the log, a batch is invalid, or the disk failed.
        fn append_as_follower(&mut self, records: &[u8], now_ms: i64) -> Result<AppendInfo, AppendError>;
        /// Writes everything below an offset to the disk.
        ///
        /// # Errors
        /// The disk failed.
        fn flush(&mut self, up_to: i64) -> Result<(), StorageError>;
        /// Removes all records from an offset on.
        ///
        /// # Errors
        /// The disk failed.
        fn truncate_to(&mut self, offset: i64) -> Result<DoomedFiles, StorageError>;
        /// Removes all records. The log continues at `offset`.
        ///
        /// # Errors
        /// The disk failed.
        fn truncate_fully_and_start_at(&mut self, offset: i64) -> Result<DoomedFiles, StorageError>;
        /// Keeps a copy of the records from `offset` on, for the administrator.
        ///
        /// # Errors
        /// The disk failed.
        fn quarantine_from(&mut self, offset: i64) -> Result<(), StorageError>;
        /// Like `quarantine_from`, but makes the copy only if the disk has plenty of free space for it and for
        /// the earlier copies, whose total size is `kept_bytes`.
        ///
        /// # Errors
        /// The disk failed.
        fn quarantine_if_small(&mut self, offset: i64, kept_bytes: &AtomicU64) -> Result<(), StorageError>;
        /// Deletes the damaged records that log recovery has cut off the end of the log and set aside.
        ///
        /// # Errors
        /// The disk failed.
        fn remove_quarantined_tail(&mut self) -> Result<(), StorageError>;
        /// Raises the start of the log, but not above the high watermark. Returns true if it has changed.
        fn advance_log_start(&mut self, offset: i64) -> bool;
        /// Removes producers that have no record at or above the log start.
        ///
        /// # Errors
        /// The disk failed.
        fn forget_producers_below_start(&mut self) -> Result<(), StorageError>;
        /// Clears the marker that says that the log is missing records. Called when the records have been
        /// refetched, or when no replica has them.
        ///
        /// # Errors
        /// The disk failed.
        fn forget_missing(&mut self) -> Result<(), StorageError>;
        /// Takes the state of the producers from another log with the same records.
        ///
        /// # Errors
        /// The disk failed.
        fn take_producers(&mut self, from: &mut Self) -> Result<(), StorageError>;
    }
}
