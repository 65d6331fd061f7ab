//! The format of the small text files that only minikafka has: a version, the content, and a checksum.
//!
//! ```text
//! 0                version
//! ...              lines of content
//! crc 3735928559   CRC32C of everything above
//! ```
//!
//! Apache Kafka ignores these files, so each reader must be safe if its file is missing or damaged.

const VERSION: &str = "0\n";

/// The text of a file with these lines.
pub(crate) fn encode(lines: &str) -> String {
    let body = format!("{VERSION}{lines}");
    format!("{body}crc {}\n", crc32c::crc32c(body.as_bytes()))
}

/// The lines of a file. `None` if the file is damaged, or has another version.
pub(crate) fn decode(text: &str) -> Option<&str> {
    let (body, crc) = text.rsplit_once("crc ")?;
    let is_intact = crc.trim_end().parse() == Ok(crc32c::crc32c(body.as_bytes()));
    body.strip_prefix(VERSION).filter(|_| is_intact)
}
