//! The entries of a log file: `ZKLG`, version 2, database 0; then each transaction with its Adler-32 before
//! it and the byte `B` after it. Zeros mean the end, because a real server makes its files longer than
//! needed.

use bytes::Bytes;

use crate::jute::{Malformed, Reader, Writer, adler32};
use crate::transaction::{self, Header, Transaction};

/// What a log file begins with.
pub(crate) const START: &[u8; 16] = b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0";
const END_OF_ENTRY: u8 = b'B';

/// Encodes an entry.
pub(crate) fn encode(header: &Header, transaction: &Transaction) -> Vec<u8> {
    let entry = transaction::encode(header, transaction);
    let mut writer = Writer::new();
    writer.long(adler32(&entry)).buffer(Some(&entry)).raw(&[END_OF_ENTRY]);
    writer.into_bytes()
}

/// What a log file holds.
#[derive(Debug)]
pub(crate) struct Entries {
    /// The transactions.
    pub(crate) entries: Vec<(Header, Transaction)>,
    /// Where the last whole entry ends.
    pub(crate) end: usize,
    /// Whether something follows that is neither an entry nor zeros: the rest of an interrupted write, or
    /// damage.
    pub(crate) is_torn: bool,
}

/// Decodes a file up to its end, or to the first entry that is not whole.
///
/// # Errors
///
/// An entry is whole, but this server does not know its kind of transaction.
pub(crate) fn decode(file: &Bytes) -> Result<Entries, Malformed> {
    let mut found = Entries { entries: Vec::new(), end: 0, is_torn: false };
    if file.starts_with(START) {
        found.end = START.len();
        while let Some((entry, length)) = whole_entry(file.slice(found.end..)) {
            found.entries.push(transaction::decode(entry)?);
            found.end += length;
        }
    }
    found.is_torn = file[found.end..].iter().any(|byte| *byte != 0);
    Ok(found)
}

/// The transaction of the first entry, and the length of the entry.
fn whole_entry(rest: Bytes) -> Option<(Bytes, usize)> {
    let mut reader = Reader::new(rest.clone());
    let checksum = reader.long().ok()?;
    let entry = reader.buffer().ok()??;
    let is_whole =
        !entry.is_empty() && checksum == adler32(&entry) && reader.rest().first() == Some(&END_OF_ENTRY);
    is_whole.then(|| (entry, rest.len() - reader.rest().len() + 1))
}
