//! Brokers and controllers are killed, frozen or disconnected under load, or their disks are filled, emptied or
//! damaged. The history that the clients observe must satisfy all invariants.
//!
//! `cargo xtask soak chaos` runs these tests for longer, with the environment variables of [`soak`].

use minikafka_tests::chaos::machines::Faults;
use minikafka_tests::chaos::soak::{self, Kind};
use minikafka_tests::cluster::Mode;
use minikafka_tests::needs::Need;

minikafka_tests::in_both_modes!(
    #[ignore = "needs root"]
    faults_under_load_violate_no_invariant,
    #[ignore = "needs root"]
    process_faults_lose_no_records,
    #[ignore = "needs loop devices"]
    disk_faults_lose_only_records_whose_segments_the_operator_removed
);

/// A mix of all faults. The default round uses separate controllers, and one broker loses all its data.
fn faults_under_load_violate_no_invariant(mode: Mode) {
    Need::Root.require();
    soak::run(mode, &[51], Kind::in_mix);
}

/// These rounds damage logs, empty a disk and kill all nodes.
fn process_faults_lose_no_records(mode: Mode) {
    Need::Root.require();
    soak::run(mode, &[4, 8, 81], |_| Kind::Process);
}

/// In this round, all disks run full, and the operator removes segments on all brokers but the stale one.
fn disk_faults_lose_only_records_whose_segments_the_operator_removed(mode: Mode) {
    soak::run(mode, &[0], |_| Kind::Machines(Faults::Disk));
}
