//! A compact path for a segment's files. A node may have very many logs, so their files share the directory's path, and
//! the full path is only built to open a file.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::FileKind;

/// Where a file is.
#[derive(Debug)]
pub(crate) enum FilePath {
    /// A file with Kafka's usual name.
    InFolder { dir: Arc<Path>, base_offset: i64, kind: FileKind },
    /// Any other file.
    Whole(Box<Path>),
}

impl FilePath {
    pub(crate) fn to_path_buf(&self) -> PathBuf {
        match self {
            Self::InFolder { dir, base_offset, kind } => dir.join(kind.name(*base_offset)),
            Self::Whole(path) => path.to_path_buf(),
        }
    }
}

impl<P: AsRef<Path>> From<P> for FilePath {
    fn from(path: P) -> Self {
        Self::Whole(path.as_ref().into())
    }
}
