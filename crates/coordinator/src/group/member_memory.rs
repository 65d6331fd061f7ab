//! Limits the memory for what members store in their groups: subscriptions, assignments and topologies.
//!
//! This memory is in use as long as the member stays in its group. So it has its own limit, apart from that for requests.
//!
//! No single key identifies a client: many share a principal and a host, and a client chooses its id freely. So a member's
//! bytes are charged to several accounts, from its group up to its principal, each with the same rule: **an account may use
//! at most a fixed multiple of the memory that is still free**. The largest user is refused first, and always leaves room
//! for the others. Two parts of the limit are reserved for small members, under the same rule.
//!
//! Invariants:
//! - The charges never exceed the limit.
//! - A member that needs no more than it has is never refused. So a group that has used up its share can still rebalance.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::runtime::shrink;

use super::ClientContext;

/// The parts of the limit, in the order in which they are tried: (largest charge accepted, size in eighths of the limit).
const PARTS: [(usize, usize); 3] = [(usize::MAX, 6), (128 << 10, 1), (8 << 10, 1)];
/// The multiple of the free memory that each account may use: group, connection, client id on a host, host of a principal,
/// and principal. With 3, an account gets three quarters of what the others leave. Wider accounts get larger factors.
const FACTORS: [usize; 5] = [3, 3, 7, 15, 31];

/// The minimum factor for a group's assignment or topology. So new members are refused first, and those that have joined
/// can still get their assignment.
const WHOLE_GROUP_FACTOR: usize = 7;

/// The accounts of a charge, in the order of [`FACTORS`]. They are hashes with a secret key.
type Accounts = [u64; FACTORS.len()];

/// The use of the limit by the members of all groups.
pub(super) struct MemberMemory {
    hasher: RandomState,
    parts: Mutex<[Part; PARTS.len()]>,
}

/// One part of the limit.
struct Part {
    largest: usize,
    free: usize,
    /// The bytes of each account that has any.
    held: HashMap<u64, usize>,
}

/// The memory charged for one member. It is released on drop.
pub(super) struct Charge {
    memory: Arc<MemberMemory>,
    bytes: usize,
    part: usize,
    accounts: Accounts,
}

impl Part {
    fn has_room(&self, accounts: &Accounts, bytes: usize, least_factor: usize) -> bool {
        let Some(left) = self.free.checked_sub(bytes).filter(|_| bytes <= self.largest) else { return false };
        let held = |account| self.held.get(account).copied().unwrap_or(0);
        accounts
            .iter()
            .zip(FACTORS)
            .all(|(account, factor)| held(account) + bytes <= left.saturating_mul(factor.max(least_factor)))
    }

    fn take(&mut self, accounts: &Accounts, bytes: usize) {
        self.free -= bytes;
        for account in accounts {
            *self.held.entry(*account).or_default() += bytes;
        }
    }

    fn give_back(&mut self, accounts: &Accounts, bytes: usize) {
        self.free += bytes;
        for account in accounts {
            match self.held.get_mut(account) {
                Some(held) if *held > bytes => *held -= bytes,
                _ => drop(self.held.remove(account)),
            }
        }
        shrink(&mut self.held);
    }
}

impl MemberMemory {
    pub(super) fn new(limit: usize) -> Arc<Self> {
        let parts =
            PARTS.map(|(largest, eighths)| Part { largest, free: limit / 8 * eighths, held: HashMap::new() });
        Arc::new(Self { hasher: RandomState::new(), parts: Mutex::new(parts) })
    }

    /// A charge of no bytes.
    pub(super) fn nothing(self: &Arc<Self>) -> Charge {
        Charge { memory: self.clone(), bytes: 0, part: 0, accounts: Accounts::default() }
    }

    fn accounts(&self, group: &str, client: ClientContext<'_>) -> Accounts {
        let ClientContext { client_id, peer, principal } = client;
        [
            self.hasher.hash_one((0, group)),
            self.hasher.hash_one((1, peer)),
            self.hasher.hash_one((2, principal, peer.ip(), client_id)),
            self.hasher.hash_one((3, principal, peer.ip())),
            self.hasher.hash_one((4, principal)),
        ]
    }
}

impl Charge {
    /// Makes this a charge of at least `bytes`. If it grows, `client` pays for all of it. Returns false, and changes nothing,
    /// if the client or the group has its share already.
    pub(super) fn raise(&mut self, bytes: usize, group: &str, client: ClientContext<'_>) -> bool {
        self.raise_with(0, bytes, group, client)
    }

    /// Like [`Charge::raise`], for an assignment or a topology.
    pub(super) fn raise_for_whole_group(
        &mut self,
        bytes: usize,
        group: &str,
        client: ClientContext<'_>,
    ) -> bool {
        self.raise_with(WHOLE_GROUP_FACTOR, bytes, group, client)
    }

    fn raise_with(
        &mut self,
        least_factor: usize,
        bytes: usize,
        group: &str,
        client: ClientContext<'_>,
    ) -> bool {
        if bytes <= self.bytes {
            return true;
        }
        let accounts = self.memory.accounts(group, client);
        let mut parts = self.memory.parts.lock();
        parts[self.part].give_back(&self.accounts, self.bytes);
        let found = parts.iter().position(|part| part.has_room(&accounts, bytes, least_factor));
        if let Some(part) = found {
            (self.bytes, self.part, self.accounts) = (bytes, part, accounts);
        }
        if self.bytes > 0 {
            parts[self.part].take(&self.accounts, self.bytes);
        }
        found.is_some()
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.memory.parts.lock()[self.part].give_back(&self.accounts, self.bytes);
    }
}
