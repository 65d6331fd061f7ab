//! The memory for what members send to their groups: metadata for each protocol, and assignments.
//!
//! It stays in memory as long as the member stays in its group. So it has a limit of its own, and does not
//! take memory from requests. Each piece of data returns its bytes when its last copy is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;

/// The used part of the limit.
#[derive(Debug)]
pub(crate) struct MemberMemory {
    limit: usize,
    used: AtomicUsize,
    /// The log has a line about the lack of memory.
    is_told: AtomicBool,
}

/// Data of a member.
struct Kept {
    data: Box<[u8]>,
    _charge: Charge,
}

/// A part of the limit. It is free again when this is dropped.
pub(crate) struct Charge {
    bytes: usize,
    memory: Arc<MemberMemory>,
}

impl AsRef<[u8]> for Kept {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl Charge {
    /// Counts at least `bytes`. They are in use already, so they may go beyond the limit.
    pub(crate) fn at_least(mut self, bytes: usize) -> Self {
        let more = bytes.saturating_sub(self.bytes);
        self.memory.used.fetch_add(more, Ordering::Relaxed);
        self.bytes += more;
        self
    }
}

/// The memory that a group needs to keep these names.
pub(super) fn memory_of_names<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    /// What a name takes beside its text.
    const NAME: usize = 48;
    names.map(|name| name.len() + NAME).sum()
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.memory.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl MemberMemory {
    pub(super) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, used: AtomicUsize::new(0), is_told: AtomicBool::new(false) })
    }

    /// Copies the data of a member that is stored under `name`. `None` if the members of all groups have too much data.
    pub(crate) fn keep(self: &Arc<Self>, name: &str, data: &[u8]) -> Option<Bytes> {
        let charge = self.charge(name.len() + data.len())?;
        Some(Bytes::from_owner(Kept { data: data.into(), _charge: charge }))
    }

    /// Takes a part of the limit. `None` if the members of all groups have too much data.
    pub(crate) fn charge(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let take = |used: usize| used.checked_add(bytes).filter(|total| *total <= self.limit);
        match self.used.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take) {
            Ok(used) if used < self.limit / 2 => self.is_told.store(false, Ordering::Relaxed),
            Ok(_) => {}
            Err(used) => {
                if !self.is_told.swap(true, Ordering::Relaxed) {
                    tracing::warn!(
                        "The members of all groups sent {used} bytes of metadata and assignments, and may not send \
                         more. A quarter of queued.max.request.bytes is the limit"
                    );
                }
                return None;
            }
        }
        Some(Charge { bytes, memory: self.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_counts_until_its_last_copy_is_gone() {
        let memory = MemberMemory::new(100);
        let first = memory.keep("range", &[1; 60]).unwrap();
        assert_eq!(first, [1; 60][..]);
        let copy = first.clone();
        drop(first);
        assert!(memory.keep("range", &[2; 60]).is_none());
        assert!(memory.keep("", &[2; 35]).is_some());
        drop(copy);
        assert!(memory.keep("range", &[2; 95]).is_some());
        assert_eq!(memory.used.load(Ordering::Relaxed), 0);
    }
}
