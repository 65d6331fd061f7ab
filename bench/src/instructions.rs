//! Counts the user-space instructions of a request with callgrind, and compares them with those of a fixed commit.
//!
//! CPU time varies by more than a typical change costs, so small regressions can add up unnoticed. These counts repeat
//! within about a percent on an idle machine, and need no hardware counters.

use std::fmt::Write as _;
use std::process::Command;
use std::time::Duration;
use std::{fs, io};

use minikafka_tests::setup;

use crate::cell::{Cell, Kind, SHAPES};
use crate::load::{Limit, Load};
use crate::measure::requests;
use crate::server::Server;

/// The reference counts. The first line names the build, and each other line has a cell and its count.
const REFERENCE_FILE: &str = "bench/instructions.txt";
const CALLGRIND: &[&str] =
    &["valgrind", "--quiet", "--trace-children=yes", "--tool=callgrind", "--instr-atstart=no"];
const WARM_UP: Limit = Limit { requests: 200, time: Duration::MAX };
const COUNTED: Limit = Limit { requests: 2000, time: Duration::MAX };

/// Prints the count of each cell beside its reference. With `record`, they become the reference, under that name.
pub fn run(record: Option<&str>) -> io::Result<()> {
    let version = Command::new("valgrind").arg("--version").output();
    version.map_err(|e| io::Error::other(format!("counting instructions needs valgrind: {e}")))?;
    let path = setup::root().join(REFERENCE_FILE);
    let reference = fs::read_to_string(&path)?;
    println!("instructions per request, compared with {}", reference.lines().next().unwrap_or_default());
    let server = Server::under(CALLGRIND)?;
    let mut counts = String::new();
    let cells = [Kind::Produce, Kind::Fetch].into_iter().flat_map(|kind| {
        // With more requests in flight, timing would decide how many of them share a read.
        SHAPES[..2].iter().map(move |&shape| Cell {
            kind,
            shape,
            connections: 1,
            partitions: 1,
            in_flight: 1,
        })
    });
    for (dump, cell) in (1..).zip(cells) {
        let count = requests::with_load(&cell, &server, COUNTED.requests, |load| count(&server, load, dump))?;
        let name = cell.to_string();
        let before = value(&reference, &name).unwrap_or(f64::NAN);
        println!("{name:<26}{count:>8.0}{before:>8.0}{:>+8.1}%", (count / before - 1.0) * 100.0);
        let _ = writeln!(counts, "{name} {count:.0}");
    }
    record.map_or(Ok(()), |build| fs::write(path, format!("{build}\n{counts}")))
}

/// The instructions of all threads per request. `dump` is the number of callgrind's next file.
fn count(server: &Server, load: &mut Load, dump: u32) -> io::Result<f64> {
    let pid = server.pid();
    control(pid, "instrumentation on")?;
    load.burst(WARM_UP)?;
    control(pid, "zero")?;
    let requests = load.burst(COUNTED)?.requests;
    control(pid, "dump")?;
    control(pid, "instrumentation off")?;
    let profile = fs::read_to_string(format!("/proc/{pid}/cwd/callgrind.out.{pid}.{dump}"))?;
    let total = value(&profile, "totals:").ok_or_else(|| io::Error::other("callgrind reported no total"))?;
    Ok(total / requests as f64)
}

fn control(pid: u32, command: &str) -> io::Result<()> {
    let output = Command::new("vgdb").arg(format!("--pid={pid}")).args(command.split(' ')).output()?;
    if output.status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!("vgdb {command}: {}", String::from_utf8_lossy(&output.stderr))))
}

/// The number on the line that starts with `key`.
fn value(text: &str, key: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(key)?.trim().parse().ok())
}
