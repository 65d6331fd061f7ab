//! Java's number format and hash codes, and the order in which its `HashMap` and `HashSet` return their
//! elements.
//!
//! A hash table has a power of two of buckets, at least 16, and is at most three quarters full. The elements
//! come out by bucket. Within a bucket, they come out as they went in.

use uuid::Uuid;

/// The smallest number of buckets.
const LEAST: usize = 16;

/// The number of buckets of a table that has grown to `count` elements.
pub fn grown_to(count: usize) -> usize {
    made_for(LEAST, count)
}

/// The number of buckets of a `HashSet` that is a copy of a collection of `count` elements.
pub fn copied(count: usize) -> usize {
    (count * 4 / 3 + 1).max(LEAST).next_power_of_two()
}

/// `Double.toString`: always with a fraction, and in scientific notation below 10^-3 and from 10^7.
pub fn double(value: f64) -> String {
    if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
        return format!("{value:?}");
    }
    if value.is_infinite() {
        return if value > 0.0 { "Infinity" } else { "-Infinity" }.to_owned();
    }

    let text = format!("{value:E}");
    match text.split_once('E') {
        Some((digits, exponent)) if !digits.contains('.') => format!("{digits}.0E{exponent}"),
        _ => text,
    }
}

/// `String.hashCode`.
pub fn string_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0, |hash: i32, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

/// `Uuid.hashCode` of Kafka.
pub fn uuid_hash(id: Uuid) -> i32 {
    let (high, low) = id.as_u64_pair();
    let mixed = high ^ low;
    #[expect(clippy::cast_possible_truncation, reason = "Java hashes the two halves of the number")]
    let halves = (mixed >> 32) as u32 ^ mixed as u32;
    halves.cast_signed()
}

/// Sorts elements as a table with `buckets` returns them.
pub fn sort<T>(elements: &mut [T], buckets: usize, hash: impl Fn(&T) -> i32) {
    elements.sort_by_cached_key(|element| {
        let hash = hash(element).cast_unsigned();
        (hash ^ (hash >> 16)) as usize & (buckets - 1)
    });
}

/// The number of buckets of a table that was made for `capacity` elements, and has `count` of them.
pub fn made_for(capacity: usize, count: usize) -> usize {
    let mut buckets = capacity.next_power_of_two();
    while count * 4 > buckets * 3 {
        buckets *= 2;
    }
    buckets
}
