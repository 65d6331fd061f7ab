//! What users may expect of a cluster: the table "What survives a failure" in `docs/operations.md`.
//!
//! The code is pure. It sees only requests, responses and files, and uses no code of the product, not even to decode a batch.
//!
//! | Module | Rule |
//! |---|---|
//! | [`records`] | Nothing acknowledged is lost, doubled or reordered. No aborted record or deleted key comes back |
//! | [`copies`] | An acknowledged record has been written by `min.insync.replicas` brokers, and synced if the plan has syncs |
//! | [`reading`] | A `read_committed` consumer sees a transaction exactly if its marker says "commit" |
//! | [`lookups`] | Offsets by time and by leader epoch match the log, and the latest offset never goes back |
//! | [`offsets`] | No committed offset goes backwards, and no deleted one returns |
//! | [`groups`] | No partition has two owners, and only its owner can commit |
//! | [`leaders`] | A leader epoch has one leader, which is in the ISR |
//! | [`configs`] | A property has the last value that was set |
//! | [`replicas`] | After the faults, all replicas serve the same records |
//! | [`refetch`] | A restarted replica fetches only what it has missed |

pub(crate) mod batches;
pub(crate) mod codec;
pub(crate) mod configs;
pub(crate) mod copies;
pub(crate) mod groups;
pub(crate) mod leaders;
pub(crate) mod lookups;
pub(crate) mod offsets;
pub(crate) mod reading;
pub(crate) mod records;
pub(crate) mod refetch;
pub(crate) mod replicas;
#[cfg(test)]
mod tests;
