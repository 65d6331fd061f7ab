//! The state that all codecs need to decompress: their contexts, and one common buffer.

/// Size of a piece, for codecs without blocks.
pub(super) const PIECE: usize = 64 * 1024;

/// Contexts and a buffer that are reused. They serve one decompression at a time.
#[derive(Default)]
pub struct Decompressor {
    /// The current piece.
    pub(super) buffer: Vec<u8>,
    pub(super) inflate: Option<Box<flate2::Decompress>>,
    #[cfg(feature = "zstd")]
    pub(super) zstd: Option<zstd::zstd_safe::DCtx<'static>>,
}

impl std::fmt::Debug for Decompressor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Decompressor").field("buffer", &self.buffer.len()).finish_non_exhaustive()
    }
}

impl Decompressor {
    /// A decompressor without contexts. They are created when they are needed.
    pub fn new() -> Self {
        Decompressor::default()
    }

    /// Returns the first `len` bytes of the buffer, which grows if needed.
    pub(super) fn room(&mut self, len: usize) -> &mut [u8] {
        if self.buffer.len() < len {
            self.buffer.resize(len, 0);
        }
        &mut self.buffer[..len]
    }
}
