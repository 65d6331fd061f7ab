//! Nodes whose disks fail, hang or were written by another program, and nodes that are killed.

mod faults;
mod formats;
mod holes;
mod hung_disk;
mod kill;
