//! A compact representation of the path of a segment's file. A node may have very many logs, so all files of
//! a log share one copy of the directory's path. The full path is only built when a file is opened.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::FileKind;

/// Where a file is.
#[derive(Debug)]
pub(crate) enum FilePath {
    /// A file with Kafka's usual name.
    InDir { dir: Arc<Path>, base_offset: i64, kind: FileKind },
    /// Any other file.
    Whole(Box<Path>),
}

impl FilePath {
    pub(crate) fn to_path_buf(&self) -> PathBuf {
        match self {
            Self::InDir { dir, base_offset, kind } => dir.join(kind.name(*base_offset)),
            Self::Whole(path) => path.to_path_buf(),
        }
    }
}

impl<P: AsRef<Path>> From<P> for FilePath {
    fn from(path: P) -> Self {
        Self::Whole(path.as_ref().into())
    }
}
