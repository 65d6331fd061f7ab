//! A simulated operating system, on which unmodified nodes run deterministically.
//!
//! ```text
//!   node 1     node 2     ZooKeeper    clients and operator      real code, real threads, real tokio
//!  ─────────────────────────────────────────────────────────
//!   libc       open, pwrite, fsync, send, epoll_wait, futex, clock_gettime, getrandom, …
//!  ─────────────────────────────────────────────────────────
//!   kernel     one thread runs at a time, and the seed chooses which
//!   files ─ disk        poll ─ tcp
//! ```
//!
//! The executable defines its own versions of the C library's functions ([`libc`]). A simulated thread that calls one gets
//! the simulated system, and any other thread gets the real one. Time passes only when all threads wait, and then jumps to the
//! next event. A killed process is one whose threads never run again, so none of its destructors run.
//!
//! All simulated processes share the statics of one real process, so each run needs a new real process.

pub(crate) mod disk;
mod files;
mod kernel;
mod libc;
mod machine;
mod poll;
mod situations;
mod state;
mod tcp;

use std::time::Duration;

use self::kernel::Call;
pub(crate) use self::libc::{exit_on_broken_pipe, use_one_processor};
pub(crate) use self::state::{
    Change, Crash, FileCall, Files, Machine, MachineId, ProcessId, Settings, Sighting, SlowLink, Tripwire,
};
use crate::random::Random;
use crate::situation::Situation;

/// Makes the calling thread the first simulated thread, on a new machine.
pub(crate) fn boot(settings: Settings, random: Random, machine: Machine) {
    kernel::boot(settings, random, machine);
}

/// Stops all simulated threads for good, and returns the calling one to the real system.
pub(crate) fn halt() {
    kernel::halt();
}

/// How often another thread has got its turn. Real threads may ask too.
pub(crate) fn turns() -> u64 {
    kernel::TURNS.load(std::sync::atomic::Ordering::Relaxed)
}

/// The time since the boot, and the name of the calling thread's machine. Asking does not affect the run.
pub(crate) fn whereabouts() -> Option<(Duration, String)> {
    let call = Call::enter()?;
    Some((Duration::from_nanos(call.now), call.machines[call.machine()].name.clone()))
}

/// A number that is almost certainly different for two runs that have differed in any step.
pub(crate) fn fingerprint() -> u64 {
    let call = enter();
    call.random.clone().bits() ^ call.now
}

pub(crate) fn add_machine(machine: Machine) -> MachineId {
    let mut call = enter();
    call.machines.push(machine);
    call.machines.len() - 1
}

/// Inspects or changes a machine and its disks. No other thread runs meanwhile.
pub(crate) fn with_machine<T>(id: MachineId, work: impl FnOnce(&mut Machine) -> T) -> T {
    work(&mut enter().machines[id])
}

/// Starts a process, and its machine if that is off. The process ends with all its threads when `main` returns.
pub(crate) fn spawn(machine: MachineId, main: impl FnOnce() + Send + 'static) -> ProcessId {
    let process = enter().begin_process(machine);
    std::thread::spawn(move || {
        main();
        enter().exit();
    });
    process
}

pub(crate) fn is_running(process: ProcessId) -> bool {
    enter().processes[process].is_running
}

/// Like SIGSTOP and SIGCONT.
pub(crate) fn set_frozen(process: ProcessId, is_frozen: bool) {
    enter().processes[process].is_frozen = is_frozen;
}

/// Kills the processes of some machines, or cuts their power.
pub(crate) fn crash(crash: &Crash) {
    enter().crash(crash);
}

/// How many running processes have been killed or have lost power.
pub(crate) fn crashes() -> u64 {
    enter().crashes
}

/// Holds back the packets from one machine to another, or lets them pass again.
pub(crate) fn set_link(from: MachineId, to: MachineId, is_up: bool) {
    let cut = &mut enter().network.cut;
    if is_up {
        let at = cut.iter().position(|link| *link == (from, to));
        cut.swap_remove(at.unwrap());
    } else {
        cut.push((from, to));
    }
}

/// Adds delay and loss to the packets that are sent from now on, or ends that.
pub(crate) fn set_slow_link(link: Option<SlowLink>) {
    enter().network.slow_link = link;
}

/// Resets each open connection of a machine with a chance of one half.
pub(crate) fn reset_connections(machine: MachineId) {
    enter().reset_connections(machine);
}

/// Resets all connections between a machine and some others, and refuses new ones. `None` ends that.
pub(crate) fn set_rejected(machines: Option<(MachineId, Vec<MachineId>)>) {
    let mut call = enter();
    call.network.rejected = machines;
    call.reset_rejected_connections();
}

/// Drops all further packets of each open connection of a machine with a chance of one half.
pub(crate) fn silence_connections(machine: MachineId) {
    enter().silence_connections(machine);
}

/// For a while, some requests with these API keys are delayed, or their responses are delayed or lost.
pub(crate) fn set_flaky(api_keys: &[i16], duration: Duration) {
    let mut call = enter();
    call.network.flaky_until = call.now + duration.as_nanos() as u64;
    call.network.flaky_apis = api_keys.iter().map(|key| (*key, 0)).collect();
}

/// For a while, holds back the fetch requests that a machine sends to a port.
pub(crate) fn hold_fetches(machine: MachineId, port: u16, duration: Duration) {
    let mut call = enter();
    let until = call.now + duration.as_nanos() as u64;
    call.network.held_fetches.insert((machine, port), until);
    call.network.delayed_until = until.max(call.network.delayed_until);
}

/// For how much longer the network holds back messages that it will deliver.
pub(crate) fn remaining_delay() -> Duration {
    let call = enter();
    Duration::from_nanos(call.network.delayed_until.saturating_sub(call.now))
}

/// Advances the wall clocks of all machines. Their monotonic clocks do not notice.
pub(crate) fn skip_time(duration: Duration) {
    enter().skipped += duration.as_nanos() as u64;
}

/// Reports a situation that only a client can recognize.
pub(crate) fn observe(situation: Situation, machine: MachineId) {
    enter().observe(Sighting { situation, machines: [machine; 2] });
}

/// Blocks the calling thread until one of these situations occurs, or for the timeout.
pub(crate) fn await_situation(wanted: Vec<Situation>, timeout: Duration) -> Option<Sighting> {
    enter().await_situation(wanted, timeout.as_nanos() as u64)
}

/// How often a situation has occurred since the last call of [`take_situations`].
pub(crate) fn occurrences(situation: Situation) -> u64 {
    enter().situations.get(&situation).copied().unwrap_or(0)
}

/// The situations that have occurred since the last call.
pub(crate) fn take_situations() -> Vec<Situation> {
    std::mem::take(&mut enter().situations).into_keys().collect()
}

/// The name and the files of each machine. Empty if the calling thread is not simulated, or is in a system call.
pub(crate) fn all_files() -> Vec<(String, Files)> {
    let Some(call) = Call::enter() else { return Vec::new() };
    call.machines.iter().map(|machine| (machine.name.clone(), machine.files())).collect()
}

fn enter() -> Call {
    Call::enter().expect("only simulated threads use the simulated system")
}
