//! Groups, share groups and transactions, with real clients.

mod applications;
mod consumer_groups;
mod dead_letters;
mod deleted_topics;
mod expired_groups;
mod group_protocols;
mod group_requests;
mod group_rules;
mod late_requests;
mod librdkafka_epochs;
mod replacement;
mod share_groups;
mod transactions;
