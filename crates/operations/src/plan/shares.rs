//! Defines an even cluster: every broker has its fair share of each topic, and of all replicas, rounded up or
//! down.
//!
//! The shares do not depend on the present assignment, so a second plan has the same goal as the first.

use std::ops::RangeInclusive;

/// How the replicas of one partition are divided over a rack.
pub(super) struct RackShare {
    /// No rack has two more replicas than another one that has a broker left.
    pub(super) replicas: RangeInclusive<usize>,
    /// The fraction of such partitions that each of the rack's brokers holds.
    pub(super) per_broker: f64,
}

/// The shares of racks with these numbers of brokers, which add up to at least `factor`.
pub(super) fn of_racks(sizes: &[usize], factor: usize) -> Vec<RackShare> {
    let fits = |most: &usize| sizes.iter().map(|size| size.min(most)).sum::<usize>() >= factor;
    let most = (1..factor).find(fits).unwrap_or(factor);
    let range = |size: usize| size.min(most.saturating_sub(1))..=size.min(most);

    // All brokers get the same share, except where the rack's range forbids it. Find that share by bisection.
    let of_rack = |size: usize, share: f64| {
        (share * size as f64).clamp(*range(size).start() as f64, *range(size).end() as f64)
    };
    let (mut low, mut high) = (0.0_f64, 1.0);
    for _ in 0..f64::MANTISSA_DIGITS {
        let middle = low.midpoint(high);
        let placed: f64 = sizes.iter().map(|size| of_rack(*size, middle)).sum();
        if placed < factor as f64 { low = middle } else { high = middle }
    }

    sizes
        .iter()
        .map(|&size| RackShare { replicas: range(size), per_broker: of_rack(size, high) / size as f64 })
        .collect()
}

/// The whole numbers next to `share`, or only `share` itself if it is whole apart from rounding errors.
pub(super) fn rounded(share: f64) -> RangeInclusive<usize> {
    const ERROR: f64 = 1e-5;
    (share + ERROR).floor() as usize..=(share - ERROR).ceil() as usize
}
