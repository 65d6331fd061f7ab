//! Reads the files with keys, certificates and tokens.
//!
//! Invariant: a node reads only small regular files here. Reading a pipe or a device might never finish, and
//! a large file such as a log segment would exhaust memory.

use std::fs::{self, File};
use std::io::{self, Read};

/// The maximum file size. For comparison, all public CAs together take 0.2 MiB.
const MAX_FILE_BYTES: u64 = 8 << 20;

/// Reads a small file, such as a keystore or truststore. This does blocking file I/O.
///
/// # Errors
///
/// The file cannot be read, is not a regular file, or is too large.
pub fn read_small_file(path: &str) -> io::Result<Vec<u8>> {
    // Check before opening, because even opening a pipe can block forever.
    let found = fs::metadata(path)?;
    if !found.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    if found.len() > MAX_FILE_BYTES {
        return Err(too_large());
    }

    let mut bytes = Vec::new();
    // Some kernel files look regular and empty, but reading them never ends.
    File::open(path)?.take(if found.len() == 0 { 0 } else { MAX_FILE_BYTES }).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads a keystore or truststore. With `allows_pipes`, it can also be a pipe, such as `<(command)` in a
/// shell.
pub(super) fn read_store(path: &str, allows_pipes: bool) -> io::Result<Vec<u8>> {
    if !allows_pipes || fs::metadata(path)?.is_file() {
        return read_small_file(path);
    }
    let mut bytes = Vec::new();
    let size = File::open(path)?.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    if size as u64 > MAX_FILE_BYTES { Err(too_large()) } else { Ok(bytes) }
}

fn too_large() -> io::Error {
    io::Error::other(format!("it is larger than {} MiB", MAX_FILE_BYTES >> 20))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_regular_files_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let (directory, path) = (dir.path().to_str().unwrap(), format!("{}/store", dir.path().display()));
        fs::write(&path, "key").unwrap();
        assert_eq!(read_small_file(&path).unwrap(), b"key");
        File::create(&path).unwrap().set_len(MAX_FILE_BYTES + 1).unwrap();
        assert_eq!(read_small_file(&path).unwrap_err().to_string(), "it is larger than 8 MiB");
        assert_eq!(read_small_file(directory).unwrap_err().to_string(), "it is not a regular file");
    }
}
