//! The image in both modes: Apache Kafka's bytes, and properties of random histories.

mod golden;
mod many_partitions;
mod properties;
mod zookeeper_golden;
mod zookeeper_properties;
