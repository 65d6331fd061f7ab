//! Maps every key in the dirty part of a log to its last offset, in a bounded amount of memory.
//!
//! This is a hash table with open addressing. Each 24-byte slot holds the 128-bit hash of a key, and the
//! key's offset. The offset is stored plus one, so that 0 can mark a free slot.
//!
//! The keys themselves are not stored, so two keys with the same hash are treated as the same key. The hash
//! is randomly seeded, so clients cannot craft keys that collide.
//!
//! Source: Kafka's `SkimpyOffsetMap`, which uses MD5.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::hint::black_box;

use protocol::batch::{RecordRef, RecordSink};
use protocol::memory::{Claim, SMALL_BYTES};
use siphasher::sip128::{Hasher128, SipHasher13};

/// The smallest number of slots, even if less memory is allowed.
const MIN_SLOTS: u64 = 1024;
/// If memory allows, the table stays this empty. At a load of 0.9, the search for an absent key visits 50
/// slots instead of 9.
const PREFERRED_LOAD: f64 = 0.75;

/// The two halves of a key's hash, and the offset plus one.
type Slot = [u64; 3];

/// The hash of a key, for one map.
#[derive(Debug, Clone, Copy)]
pub struct KeyHash([u64; 2]);

/// Hashes the key of one record. The result is the same as from [`OffsetMap::hash`].
pub(super) struct KeyHasher(SipHasher13);

impl KeyHasher {
    pub(super) fn finish(&self) -> KeyHash {
        KeyHash(self.0.finish128().as_u64().into())
    }
}

impl RecordSink for KeyHasher {
    fn whole(&mut self, record: &RecordRef<'_>) {
        self.0.write(record.key.unwrap_or_default());
    }

    fn begin(&mut self, _timestamp_delta: i64, _offset_delta: i32, _rest_bytes: usize) {}

    fn part(&mut self, bytes: &[u8], is_key: bool) {
        if is_key {
            self.0.write(bytes);
        }
    }
}

/// A bounded map from key to offset.
#[derive(Debug)]
pub struct OffsetMap {
    /// The table. It is allocated as zeroed memory, so the operating system only provides a page when it is
    /// first used. The claim therefore counts for as long as the map exists.
    slots: Vec<Slot>,
    _claim: Claim,
    max_keys: u64,
    keys: u64,
    latest_offset: i64,
    hasher: SipHasher13,
}

impl OffsetMap {
    /// Creates a map for up to `keys` keys. It uses at most `memory_bytes` (or 24 KiB, if that is more), and
    /// fills at most the fraction `load_factor` of its slots.
    pub fn new(memory_bytes: u64, load_factor: f64, keys: u64, seed: &RandomState) -> Self {
        let load_factor = if load_factor > 0.0 && load_factor < 1.0 { load_factor } else { 0.9 };

        // At least one slot always stays free, so that every probe terminates.
        let needed = ((keys as f64 / load_factor.min(PREFERRED_LOAD)) as u64).saturating_add(2);
        let allowed = (memory_bytes / size_of::<Slot>() as u64).max(MIN_SLOTS);

        // A small map needs more passes, but can always be had.
        let (mut slots, mut claim) = (needed.min(allowed), Claim::new());
        if claim.cover(slots as usize * size_of::<Slot>()).is_err() {
            slots = (SMALL_BYTES / size_of::<Slot>()) as u64;
        }

        OffsetMap {
            slots: vec![[0; 3]; slots as usize],
            _claim: claim,
            max_keys: ((slots as f64 * load_factor) as u64).clamp(1, slots - 1),
            keys: 0,
            latest_offset: -1,
            hasher: SipHasher13::new_with_keys(seed.hash_one(0), seed.hash_one(1)),
        }
    }

    /// Hashes a key.
    pub fn hash(&self, key: &[u8]) -> KeyHash {
        KeyHash(self.hasher.hash(key).as_u64().into())
    }

    /// A hasher for a key that arrives in parts.
    pub(super) fn key_hasher(&self) -> KeyHasher {
        KeyHasher(self.hasher)
    }

    /// Loads the slots of these keys into the processor's caches.
    ///
    /// Nearly every lookup in a large table misses them. Reading the slots here, in one short loop, lets the
    /// processor wait for all of them at the same time.
    pub(super) fn prefetch(&self, keys: impl Iterator<Item = KeyHash>) {
        for hash in keys {
            black_box(self.slots[self.first_slot(hash)]);
        }
    }

    /// Stores the offset of a key. Returns false, and changes nothing, if the key is new and the map is full.
    pub fn put(&mut self, hash: KeyHash, offset: i64) -> bool {
        let at = self.slot_of(hash);

        if let [_, _, 0] = self.slots[at] {
            if self.keys >= self.max_keys {
                return false;
            }
            self.keys += 1;
        }

        let KeyHash([high, low]) = hash;
        self.slots[at] = [high, low, offset as u64 + 1];
        true
    }

    /// The last offset of a key.
    pub fn get(&self, hash: KeyHash) -> Option<i64> {
        let [_, _, stored] = self.slots[self.slot_of(hash)];
        stored.checked_sub(1).map(|offset| offset as i64)
    }

    /// Number of keys.
    pub fn len(&self) -> u64 {
        self.keys
    }

    /// Whether the map has no keys.
    pub fn is_empty(&self) -> bool {
        self.keys == 0
    }

    /// The offset up to which all keys are in the map. Initially -1.
    pub fn latest_offset(&self) -> i64 {
        self.latest_offset
    }

    /// Records that all keys up to `offset` are in the map.
    pub fn set_latest_offset(&mut self, offset: i64) {
        self.latest_offset = self.latest_offset.max(offset);
    }

    /// Scales the hash to the number of slots, which is faster than a division.
    fn first_slot(&self, KeyHash([high, _]): KeyHash) -> usize {
        ((u128::from(high) * self.slots.len() as u128) >> 64) as usize
    }

    /// The slot that holds `hash`. If there is none, the free slot to insert it into.
    fn slot_of(&self, hash: KeyHash) -> usize {
        let mut at = self.first_slot(hash);
        loop {
            let [high, low, stored] = self.slots[at];
            if stored == 0 || [high, low] == hash.0 {
                return at;
            }
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Also checks that a full map rejects new keys.
    #[test]
    fn offset_map_keeps_the_last_offset_of_each_key() {
        let mut map = OffsetMap::new(1 << 20, 0.75, 1000, &RandomState::new());
        let hashes = Vec::from_iter((0..2000_i64).map(|key| map.hash(&key.to_be_bytes())));
        let (known, others) = hashes.split_at(1000);

        for (offset, hash) in (0..5000).zip(known.iter().cycle()) {
            assert!(map.put(*hash, offset));
        }
        assert_eq!(map.len(), 1000);
        for (offset, hash) in (4000..).zip(known) {
            assert_eq!(map.get(*hash), Some(offset));
        }
        assert!(others.iter().all(|hash| map.get(*hash).is_none()));

        let room = others.iter().take_while(|hash| map.put(**hash, 9)).count();
        assert!(room < 10, "{room}");
        assert!(map.put(known[0], 7000), "a key that is there is never refused");
        assert_eq!(map.get(known[0]), Some(7000));
    }

    #[test]
    fn offset_map_size_is_limited_by_memory_and_key_count() {
        let bytes =
            |memory, load, keys| size_of_val(&*OffsetMap::new(memory, load, keys, &RandomState::new()).slots);
        assert_eq!(bytes(240_000, 0.5, u64::from(u32::MAX)), 240_000);
        assert!(bytes(1 << 40, 0.9, 10) < 400);
        assert_eq!(bytes(0, f64::NAN, 1 << 40), 24 * 1024);
    }
}
