//! The codecs against bytes of Apache Kafka.

mod golden_control_requests;
mod golden_records;
mod golden_versions;
