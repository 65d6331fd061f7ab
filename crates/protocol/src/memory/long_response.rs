//! Claims the memory of a response whose size depends on the node's state, and not on the size of its request.
//!
//! A handler collects the entries in a [`List`], and [`encode`] writes the response. Both fail if the memory is not
//! free. The caller then drops all that it has built, and may [try again](crate::memory::Retry).
//!
//! A list's memory is measured while it grows. The estimates of its entries decide only how often, so a high estimate
//! refuses nothing.

use crate::memory::{Claim, Shortage};
use crate::{Encodable, Message};

/// The maximum size of a response body (1 GiB). The protocol's own limit is 2 GiB, because a frame's size
/// field is an `i32`.
pub const MAX_BYTES: usize = 1 << 30;
/// The strings and lists of a struct take about this many times the struct's encoded size.
const STRUCT_FACTOR: usize = 6;

/// Why there is no response.
#[derive(Debug, thiserror::Error)]
pub enum ResponseError {
    /// A later attempt may succeed.
    #[error("the response does not fit, because {0}. Give the node more memory, or send smaller requests")]
    Shortage(#[from] Shortage),
    /// The request cannot be decoded, or its response cannot be encoded.
    #[error("{0}")]
    Invalid(String),
}

impl ResponseError {
    /// The error of an encoder.
    pub fn unencodable(reason: impl std::fmt::Display) -> Self {
        Self::Invalid(format!("the response cannot be encoded: {reason}"))
    }
}

/// The entries of a response so far.
#[derive(Debug)]
pub struct List<T> {
    entries: Vec<T>,
    bytes: usize,
    claim: Claim,
}

impl<T> List<T> {
    /// An empty list with room for `capacity` entries.
    pub fn with_capacity(capacity: usize) -> Self {
        Self { entries: Vec::with_capacity(capacity), bytes: 0, claim: Claim::new() }
    }

    /// Adds an entry whose strings and lists take about `heap_bytes`. Fails if no memory is left for more.
    #[inline]
    pub fn push(&mut self, entry: T, heap_bytes: usize) -> Result<(), Shortage> {
        self.entries.push(entry);
        self.bytes += size_of::<T>() + heap_bytes;
        self.claim.record(self.bytes);
        self.claim.cover(self.bytes + 1)
    }

    /// Returns the entries. Their claim ends, because measurements include them.
    pub fn into_vec(self) -> Vec<T> {
        self.entries
    }
}

/// Collects entries through a [`List`].
pub fn collect<T: Encodable + Message>(entries: impl Iterator<Item = T>) -> Result<Vec<T>, Shortage> {
    let mut list = List::with_capacity(entries.size_hint().0);
    for entry in entries {
        let heap_bytes = heap_bytes(&entry);
        list.push(entry, heap_bytes)?;
    }
    Ok(list.into_vec())
}

/// Estimates the memory of a struct's strings and lists.
pub fn heap_bytes<T: Encodable + Message>(entry: &T) -> usize {
    entry.compute_size(T::VERSIONS.max).map_or(0, |bytes| bytes * STRUCT_FACTOR)
}

/// Appends a response, or a part of one, to `out`. `claim` covers all of `out`. After an error, `out` may end with
/// an incomplete response.
pub fn encode(
    response: &impl Encodable,
    version: i16,
    out: &mut Vec<u8>,
    claim: &mut Claim,
) -> Result<(), ResponseError> {
    let bytes = response.compute_size(version).map_err(ResponseError::unencodable)?;
    let total_bytes = out.len() + bytes;
    if total_bytes > MAX_BYTES {
        return Err(ResponseError::unencodable("it is too large"));
    }

    claim.cover(total_bytes)?;
    out.reserve(bytes);
    response.encode(out, version).map_err(ResponseError::unencodable)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::StrBytes;
    use crate::memory::with_free_bytes;
    use crate::messages::list_groups_response::ListedGroup;
    use crate::messages::{GroupId, ListGroupsResponse};

    fn group() -> ListedGroup {
        ListedGroup::default().with_group_id(GroupId(StrBytes::from_string("g".repeat(1000))))
    }

    #[test]
    fn only_a_long_list_needs_free_memory() {
        with_free_bytes(0, || {
            assert_eq!(collect(std::iter::repeat_n(group(), 100)).map(|groups| groups.len()), Ok(100));
            assert_eq!(collect(std::iter::from_fn(|| Some(group()))), Err(Shortage { free_bytes: 0 }));
        });
    }

    #[test]
    fn high_estimate_refuses_nothing() {
        let mut list = List::with_capacity(1);
        assert_eq!(with_free_bytes(1 << 20, || list.push((), 500 << 20)), Ok(()));
    }

    #[test]
    fn response_is_encoded_only_if_its_bytes_are_free() {
        let response = ListGroupsResponse::default().with_groups(vec![group(); 3000]);
        let mut out = Vec::new();

        let result = with_free_bytes(3_000_000, || encode(&response, 0, &mut out, &mut Claim::new()));
        assert_matches!(result, Err(ResponseError::Shortage(_)));
        assert_eq!(out.capacity(), 0);

        with_free_bytes(3_100_000, || encode(&response, 0, &mut out, &mut Claim::new())).unwrap();
        assert_eq!(out.len(), 6 + 3000 * 1004);
    }
}
