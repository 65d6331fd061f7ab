//! The options that several of the tools for groups share.

use crate::args::option::Opt;

pub(super) const OFFSETS: Opt =
    Opt::flag("offsets", "With --describe: print a row for each partition. This is the default.");
pub(super) const MEMBERS: Opt = Opt::flag("members", "With --describe: print a row for each member.");
pub(super) const STATE: Opt = Opt::text(
    "state",
    "STATE,...",
    "With --describe: print each group's state and coordinator. With --list: show the states, \
     and filter by them if any are given.",
);
pub(super) const VERBOSE: Opt = Opt::flag("verbose", "With --describe: add more columns, such as epochs.");
pub(super) const TO_EARLIEST: Opt = Opt::flag("to-earliest", "Reset to the oldest record.");
pub(super) const TO_LATEST: Opt = Opt::flag("to-latest", "Reset to the end of each partition.");
pub(super) const TO_CURRENT: Opt = Opt::flag("to-current", "Reset to the group's current offsets.");
pub(super) const TO_OFFSET: Opt =
    Opt::long("to-offset", "OFFSET", "Reset to this offset, or to the nearest one that exists.");
pub(super) const SHIFT_BY: Opt =
    Opt::long("shift-by", "N", "Reset to N records later, or earlier if N is negative.");
pub(super) const TO_DATETIME: Opt = Opt::text(
    "to-datetime",
    "TIME",
    "Reset to the first record at or after a time, such as 2026-01-31T12:00:00.000. The zone is \
     UTC unless one is given.",
);
pub(super) const BY_DURATION: Opt =
    Opt::text("by-duration", "DURATION", "Reset to this long ago, such as PT30M or P1DT2H.");
pub(super) const FROM_FILE: Opt = Opt::text(
    "from-file",
    "FILE",
    "Reset to the offsets in a CSV file with rows of [group,]topic,partition,offset.",
);
pub(super) const DRY_RUN: Opt = Opt::flag("dry-run", "Print the new offsets without applying them.");
pub(super) const EXECUTE: Opt = Opt::flag("execute", "Apply the new offsets.");
pub(super) const EXPORT: Opt =
    Opt::flag("export", "Print the new offsets as CSV, which --from-file can read.");
pub(super) const TIMEOUT: Opt = Opt::long("timeout", "MS", "How long to wait for each call to the cluster.");
