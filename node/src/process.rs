//! What belongs to the process, and not to a node: signals, panics, the log, the heap, and the limits of the system.

pub(crate) mod heap;
pub(crate) mod limits;
pub(crate) mod logging;
pub(crate) mod panics;
pub(crate) mod platform;
pub(crate) mod signals;
