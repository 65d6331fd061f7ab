//! The least work that compacting a log and copying it to a new replica need. These run in the benchmark's own process, on a
//! file of the floor.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;

use foldhash::{HashMap, HashMapExt};
use protocol::batch::{BatchHeader, HEADER_SIZE, RecordRef, take_record, verify_crc};
use protocol::compress::Codec;
use rustix::fs::sendfile;
use twox_hash::XxHash3_64;

use super::codecs::{Compressor, Decompressor};

/// The size of the buffers for files.
const BUFFER: usize = 256 << 10;

/// Writes the last record of each key to `to`, with lz4. Returns their number.
///
/// It takes as much memory as `keys` keys need, so two passes are always enough. Its hash is short and has no seed.
pub fn compact(from: &Path, to: &Path, keys: usize) -> io::Result<usize> {
    let mut decompressor = Decompressor::default();
    let key_of = |record: &RecordRef<'_>| XxHash3_64::oneshot(record.key.unwrap_or_default());

    let mut latest = HashMap::with_capacity(keys);
    each_batch(BufReader::with_capacity(BUFFER, File::open(from)?), |header, batch| {
        let mut records = decompressor.open(batch)?;
        while let Ok(record) = take_record(&mut records) {
            latest.insert(key_of(&record), header.base_offset + i64::from(record.offset_delta));
        }
        Ok(())
    })?;

    let mut out = BufWriter::with_capacity(BUFFER, File::create(to)?);
    let (mut compressor, mut kept, mut total) = (Compressor::default(), Vec::new(), 0);
    each_batch(BufReader::with_capacity(BUFFER, File::open(from)?), |header, batch| {
        let (mut records, mut count) = (decompressor.open(batch)?, 0_i32);
        kept.clear();
        while let (bytes, Ok(record)) = (records, take_record(&mut records)) {
            if latest[&key_of(&record)] == header.base_offset + i64::from(record.offset_delta) {
                kept.extend_from_slice(&bytes[..record.size]);
                count += 1;
            }
        }
        total += count as usize;

        // The last field of the header is the number of records.
        let changed = [&batch[..HEADER_SIZE - 4], &count.to_be_bytes()].concat();
        match count {
            0 => Ok(()),
            _ if count == header.records_count => out.write_all(batch),
            _ => out.write_all(compressor.batch(&changed, &kept, Codec::Lz4)?),
        }
    })?;

    out.into_inner()?.sync_all()?;
    Ok(total)
}

/// Sends a log over a socket with `sendfile`. The receiver verifies each batch and writes it to `to`.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (sending, log) = (TcpStream::connect(listener.local_addr()?)?, File::open(from)?);
    let sender = std::thread::spawn(move || {
        while sendfile(&sending, &log, None, 1 << 30)? > 0 {}
        Ok(())
    });

    let mut out = File::create(to)?;
    each_batch(listener.accept()?.0, |_, batch| out.write_all(batch))?;
    sender.join().map_err(|_| io::Error::other("the sender panicked"))?
}

/// Reads batches to the end of `source`, and verifies their checksums.
fn each_batch(
    mut source: impl Read,
    mut visit: impl FnMut(&BatchHeader, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut buffer = vec![0; 2 << 20];
    loop {
        match source.read_exact(&mut buffer[..HEADER_SIZE]) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            read => read?,
        }

        let header = BatchHeader::parse(&buffer).map_err(io::Error::other)?;
        let batch = buffer.get_mut(..header.size()).ok_or(io::ErrorKind::InvalidData)?;
        source.read_exact(&mut batch[HEADER_SIZE..])?;
        verify_crc(batch).map_err(io::Error::other)?;
        visit(&header, batch)?;
    }
}
