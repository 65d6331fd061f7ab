//! The standard process metrics of the Prometheus client libraries, and the version of the build.

use std::time::{SystemTime, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};

use super::text::{Kind, Text};
use crate::process::platform;

/// Writes the process's metric families.
pub(super) fn write(text: &mut Text, started: SystemTime) {
    let version = env!("CARGO_PKG_VERSION");
    text.family(
        "minikafka_build_info",
        Kind::Gauge,
        "Version of minikafka, and the version of Apache Kafka that it implements.",
    )
    .sample(&[("version", version), ("kafka_version", "4.4")], 1);

    text.counter("process_cpu_seconds_total", "CPU time in user and system mode, in seconds.", cpu_seconds());
    let started = started.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
    text.gauge("process_start_time_seconds", "Start time of the process, in seconds since 1970.", started);

    // Omit the metrics that this platform cannot provide.
    if let Some((size, resident)) = platform::memory_in_use() {
        text.gauge("process_virtual_memory_bytes", "Virtual memory, in bytes.", size);
        text.gauge("process_resident_memory_bytes", "Resident memory, in bytes.", resident);
    }
    if let Some(open) = platform::open_files() {
        text.gauge("process_open_fds", "Open file descriptors.", open);
    }
    if let Some(max) = platform::open_files_limit() {
        text.gauge("process_max_fds", "Limit of open file descriptors.", max);
    }
    if let Some(threads) = platform::threads() {
        text.gauge("process_threads", "Threads.", threads);
    }
    if let Some((read, written)) = platform::disk_bytes() {
        text.gauge(
            "kafka_server_kafkaserver_linux_disk_read_bytes",
            "Bytes that the process has read from disks.",
            read,
        );
        text.gauge(
            "kafka_server_kafkaserver_linux_disk_write_bytes",
            "Bytes that it has written to disks.",
            written,
        );
    }
}

/// The CPU time of this process.
pub(super) fn cpu_seconds() -> f64 {
    let cpu = clock_gettime(ClockId::ProcessCPUTime);
    cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9
}
