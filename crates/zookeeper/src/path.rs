//! The names of znodes. The tree knows the root as `/`.

/// The path of the root.
pub(crate) const ROOT: &str = "/";

/// The parent of a node: all before the last slash. `None` if there is no slash.
pub(crate) fn parent(path: &str) -> Option<&str> {
    path.rfind('/').map(|at| if at == 0 { ROOT } else { &path[..at] })
}

/// The last part of a path.
pub(crate) fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The path itself, then its parent, and so on up to the root.
pub(crate) fn upwards(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |path| if *path == ROOT { None } else { parent(path) })
}

/// A path on the server, as a client with this chroot sees it.
pub(crate) fn without_chroot<'a>(path: &'a str, chroot: &str) -> &'a str {
    if path == chroot { ROOT } else { path.strip_prefix(chroot).unwrap_or(path) }
}

/// Whether a node may have this path. Requests that only read do not check this. They find no such node.
pub fn is_valid(path: &str) -> bool {
    let is_valid_name = |name: &str| !matches!(name, "" | "." | "..") && !name.chars().any(is_forbidden);
    path == ROOT || path.strip_prefix('/').is_some_and(|names| names.split('/').all(is_valid_name))
}

/// Control characters, and characters that some systems cannot show. Java has two characters from the
/// forbidden range for each character above U+FFFF.
fn is_forbidden(c: char) -> bool {
    matches!(u32::from(c), 0..=0x1f | 0x7f..=0x9f | 0xd800..=0xf8ff | 0xfff0..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_znode_paths_are_rejected() {
        for path in ["/", "/a", "/a/b.c/..d", "/é"] {
            assert!(is_valid(path), "{path}");
        }
        for path in ["", "a", "/a/", "//a", "/a/./b", "/..", "/a\0", "/\u{1f600}"] {
            assert!(!is_valid(path), "{path}");
        }
    }

    #[test]
    fn walking_up_a_path_yields_the_path_and_then_its_ancestors() {
        assert_eq!(upwards("/a/b").collect::<Vec<_>>(), ["/a/b", "/a", "/"]);
        assert_eq!(upwards("/").collect::<Vec<_>>(), ["/"]);
        assert_eq!((parent("/a"), parent("a"), name("/a/b")), (Some("/"), None, "b"));
    }
}
