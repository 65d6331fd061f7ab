//! Nodes whose disks fail, hang or were written by another program, and nodes that are killed.

mod compaction;
mod damage;
mod failed;
mod faults;
mod formats;
mod full;
mod group_commit;
mod holes;
mod hung_disk;
mod kill;
mod many_logs;
mod missing;
mod old_formats;
mod strays;
