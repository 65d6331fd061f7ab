//! Compaction beside retention, transactions and absent replicas.
