//! Limits the memory for what members store in their groups: subscriptions, assignments and topologies.
//!
//! This memory stays in use for as long as the member is in its group, so its limit is separate from the one
//! for requests.
//!
//! No single key identifies a client: many share a principal and a host, and a client chooses its id freely.
//! A member's memory is therefore counted ("charged") against five accounts: its group, its connection, its
//! client id, its host and its principal. Each account has the same rule: **an account may use at most a
//! fixed multiple of the memory that is still free**. The account that uses the most is thus refused first,
//! and some memory always remains for the others.
//!
//! The limit is also divided into three pools, two of which are reserved for small members. The rule applies
//! to each pool separately.
//!
//! Invariants:
//! - The charges never exceed the limit.
//! - A member is never refused if it needs no more memory than it is already charged for. A group that has
//!   reached its limit can therefore still rebalance.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::runtime::shrink;

use super::ClientContext;

/// How the memory limit is divided into pools. A member is charged to the first pool that has room for it.
///
/// Each entry holds the size of the largest member that the pool accepts, in bytes, and the size of the pool,
/// in eighths of the limit. So three quarters are open to all members, one eighth is reserved for members up
/// to 128 KiB, and one eighth for members up to 8 KiB.
const POOLS: [(usize, usize); 3] = [(usize::MAX, 6), (128 << 10, 1), (8 << 10, 1)];
/// For each kind of account, how much memory it may use, as a multiple of the memory that is still free. With
/// a factor of 3, for example, an account can take three quarters of the memory that other accounts do not
/// use.
///
/// The factors apply, in order, per group, per connection, per client id (within a principal and host), per
/// host (within a principal), and per principal. Accounts that cover more clients have larger factors.
const FACTORS: [usize; 5] = [3, 3, 7, 15, 31];

/// Factors in [`FACTORS`] are raised to at least this value when memory is needed for a group's assignment or
/// topology. It is higher than the group's factor for members. A group that is too full to accept new members
/// can therefore still store the assignment for its existing members.
const WHOLE_GROUP_FACTOR: usize = 7;

/// The accounts that a member is charged to, in the order of [`FACTORS`]. An account is identified by a
/// randomly keyed hash of its name, such as the group id.
type Accounts = [u64; FACTORS.len()];

/// Tracks the memory that the members of all groups use.
pub(super) struct MemberMemory {
    hasher: RandomState,
    pools: Mutex<[Pool; POOLS.len()]>,
}

/// One part of the memory limit. See [`POOLS`].
struct Pool {
    largest: usize,
    free: usize,
    /// The bytes that each account uses in this pool. Accounts that use none have no entry.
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

    /// Creates a charge of 0 bytes, which can be raised later.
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
    /// Raises the charge to at least `bytes`. If the charge grows, its whole amount is moved to the accounts
    /// of `client`, which may be a different connection than before. Returns false and changes nothing if the
    /// client or the group would exceed its limit.
    pub(super) fn raise(&mut self, bytes: usize, group: &str, client: ClientContext<'_>) -> bool {
        self.raise_with(0, bytes, group, client)
    }

    /// Like [`Charge::raise`], but for a group's assignment or topology, which has a higher limit
    /// ([`WHOLE_GROUP_FACTOR`]).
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
