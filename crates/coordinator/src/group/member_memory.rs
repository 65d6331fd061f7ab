//! Limits the memory for what members store in their groups: subscriptions, assignments and topologies.
//!
//! This memory stays in use for as long as the member is in its group, so its limit is separate from the one
//! for requests.
//!
//! No single key identifies a client: many share a principal and a host, and a client chooses its id freely.
//! A member's bytes are therefore charged to several accounts, from its group up to its principal, each with
//! the same rule: **an account may use at most a fixed multiple of the memory that is still free**. The
//! largest user is refused first, and always leaves room for the others. Two pools are reserved for small
//! members, under the same rule.
//!
//! Invariants:
//! - The charges never exceed the limit.
//! - A member that needs no more than its current charge is never refused, so a group that has used up its
//!   share can still rebalance.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::runtime::shrink;

use super::ClientContext;

/// The pools that make up the limit, in the order in which they are tried: (largest charge accepted, size in
/// eighths of the limit).
const POOLS: [(usize, usize); 3] = [(usize::MAX, 6), (128 << 10, 1), (8 << 10, 1)];
/// The multiple of the free memory that each account may use: group, connection, client id on a host, host of a principal,
/// and principal. With 3, an account gets three quarters of what the others leave. Wider accounts get larger factors.
const FACTORS: [usize; 5] = [3, 3, 7, 15, 31];

/// The minimum factor for a group's assignment or topology. New members are thus refused first, while those
/// that have joined can still get their assignment.
const WHOLE_GROUP_FACTOR: usize = 7;

/// The accounts of a charge, in the order of [`FACTORS`]. Each is a hash with a random key.
type Accounts = [u64; FACTORS.len()];

/// Tracks the memory that the members of all groups use.
pub(super) struct MemberMemory {
    hasher: RandomState,
    pools: Mutex<[Pool; POOLS.len()]>,
}

/// One pool of the limit.
struct Pool {
    largest: usize,
    free: usize,
    /// The bytes of each account that has any.
    held: HashMap<u64, usize>,
}

/// The memory charged for one member. It is released on drop.
pub(super) struct Charge {
    memory: Arc<MemberMemory>,
    bytes: usize,
    pool: usize,
    accounts: Accounts,
}

impl Pool {
    fn has_room(&self, accounts: &Accounts, bytes: usize, min_factor: usize) -> bool {
        if bytes > self.largest {
            return false;
        }
        let Some(left) = self.free.checked_sub(bytes) else { return false };

        let held = |account| self.held.get(account).copied().unwrap_or(0);
        accounts
            .iter()
            .zip(FACTORS)
            .all(|(account, factor)| held(account) + bytes <= left.saturating_mul(factor.max(min_factor)))
    }

    fn take(&mut self, accounts: &Accounts, bytes: usize) {
        self.free -= bytes;
        for account in accounts {
            *self.held.entry(*account).or_default() += bytes;
        }
    }

    fn release(&mut self, accounts: &Accounts, bytes: usize) {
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
        let pools =
            POOLS.map(|(largest, eighths)| Pool { largest, free: limit / 8 * eighths, held: HashMap::new() });
        Arc::new(Self { hasher: RandomState::new(), pools: Mutex::new(pools) })
    }

    /// An empty charge.
    pub(super) fn nothing(self: &Arc<Self>) -> Charge {
        Charge { memory: self.clone(), bytes: 0, pool: 0, accounts: Accounts::default() }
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
    /// Raises the charge to at least `bytes`. If it grows, all of it moves to `client`'s accounts. Returns
    /// false and changes nothing if the client or the group has used up its share.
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
        min_factor: usize,
        bytes: usize,
        group: &str,
        client: ClientContext<'_>,
    ) -> bool {
        if bytes <= self.bytes {
            return true;
        }

        // Release the old charge first, so that it does not count against the new one.
        let accounts = self.memory.accounts(group, client);
        let mut pools = self.memory.pools.lock();
        pools[self.pool].release(&self.accounts, self.bytes);
        let found = pools.iter().position(|pool| pool.has_room(&accounts, bytes, min_factor));
        if let Some(pool) = found {
            self.bytes = bytes;
            self.pool = pool;
            self.accounts = accounts;
        }

        // Take the new charge, or restore the old one if no pool had room.
        if self.bytes > 0 {
            pools[self.pool].take(&self.accounts, self.bytes);
        }
        found.is_some()
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.memory.pools.lock()[self.pool].release(&self.accounts, self.bytes);
    }
}
