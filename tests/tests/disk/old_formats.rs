//! Logs with records of the message formats 0 and 1.
