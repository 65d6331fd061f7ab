//! Checks that the relative links of all documents lead to a file, and to a heading in it, and that the paths in
//! their backticks exist.

use std::path::Path;

use minikafka_tests::setup;

use crate::markdown::{self, Document};

#[test]
fn relative_links_point_to_existing_files_and_headings() {
    let mut broken = Vec::new();
    for path in markdown::below("") {
        for (number, line) in &Document::read(&path).prose {
            let lost = targets(line).filter(|target| !exists(&path, target));
            broken.extend(lost.map(|target| format!("{path}:{number}: {target}")));
        }
    }
    assert!(broken.is_empty(), "links that lead nowhere:\n{}", broken.join("\n"));
}

/// The targets of the relative links in a line. Every second piece between backticks is code, and has no links.
fn targets(line: &str) -> impl Iterator<Item = &str> {
    let after_texts = line.split('`').step_by(2).flat_map(|prose| prose.split("](").skip(1));
    after_texts.filter_map(|rest| Some(rest.split_once(')')?.0)).filter(|target| !target.contains("://"))
}

fn exists(from: &str, target: &str) -> bool {
    let (file, wanted) = target.split_once('#').unwrap_or((target, ""));
    let folder = Path::new(from).parent().expect("a file is in a folder");
    let path = if file.is_empty() { from.to_owned() } else { folder.join(file).display().to_string() };
    let has_heading =
        || Document::read(&path).prose.iter().any(|(_, line)| anchor(line).as_deref() == Some(wanted));
    setup::root().join(&path).exists() && (wanted.is_empty() || has_heading())
}

/// The name that a heading has in links, by the rules of GitHub.
fn anchor(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    Some(title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect())
}

#[test]
fn the_link_check_detects_a_missing_file_or_heading() {
    let line =
        "[a](../CONTRIBUTING.md#style), `[b](code)`, [c](http://localhost/), [`d`](#nowhere), [e](none.md)";
    let found: Vec<_> = targets(line).map(|target| exists("tests/README.md", target)).collect();
    assert_eq!(found, [true, false, false]);
}

#[test]
fn paths_in_backticks_exist_in_the_repository() {
    let entries = markdown::entries("");
    let mut broken = Vec::new();
    for path in markdown::below("") {
        for (number, line) in &Document::read(&path).prose {
            broken.extend(lost_paths(line, &entries).iter().map(|lost| format!("{path}:{number}: {lost}")));
        }
    }
    assert!(broken.is_empty(), "paths that lead nowhere:\n{}", broken.join("\n"));
}

/// The paths between backticks that name no entry of the repository. A document may leave out the first folders of a path.
fn lost_paths<'a>(line: &'a str, entries: &[String]) -> Vec<&'a str> {
    let is_there = |path: &str| entries.iter().any(|entry| Path::new(entry).ends_with(path));
    line.split('`').skip(1).step_by(2).filter(|code| is_path(code, entries) && !is_there(code)).collect()
}

/// Whether a piece of code means a file or folder of the repository, and not a pattern, a route, an image or the result of a build.
fn is_path(code: &str, entries: &[String]) -> bool {
    let is_plain = code.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c));
    let is_elsewhere = code.starts_with(['/', '.']) || code.starts_with("target/");
    let has_ending = [".rs", ".md", "/"].into_iter().any(|ending| code.ends_with(ending));
    let begins_at_top = code.split_once('/').is_some_and(|(top, _)| entries.iter().any(|entry| entry == top));
    is_plain && !is_elsewhere && (has_ending || begins_at_top)
}

#[test]
fn the_path_check_detects_a_path_that_does_not_exist() {
    let entries = markdown::entries("");
    let right =
        "`broker/src/api.rs`, `replica/rules.rs`, `crates/raft/src/`, [`README.md`](x), broker/src/x.rs";
    let no_paths = "`docs/*.md`, `/v1/`, `apache/kafka`, `target/release/`, `acks=all`";
    assert!(lost_paths(right, &entries).is_empty());
    assert!(lost_paths(no_paths, &entries).is_empty());
    for wrong in ["broker/src/x.rs", "docs/y.md", "ules.rs", "nowhere/", "docker/Nofile"] {
        assert_eq!(lost_paths(&format!("see `{wrong}`."), &entries), [wrong]);
    }
}

/// These pages name the test of each upstream fix, so a renamed test must be renamed there too.
#[test]
fn tests_named_in_the_lists_of_upstream_fixes_exist() {
    let is_source = |entry: &&String| entry.ends_with(".rs") && !entry.ends_with("docs/links.rs");
    let read = |entry: &String| std::fs::read_to_string(setup::root().join(entry)).unwrap();
    let sources: String = markdown::entries("").iter().filter(is_source).map(read).collect();

    let mut cited = Vec::new();
    for path in markdown::below("tests/compat/upstream") {
        for (number, line) in &Document::read(&path).prose {
            let names = line.split('`').skip(1).step_by(2).filter(|code| is_test_name(code));
            cited.extend(names.map(|name| (format!("{path}:{number}"), name.to_owned())));
        }
    }
    assert!(!cited.is_empty());

    cited.retain(|(_, name)| !sources.contains(&format!("fn {name}(")));
    assert!(cited.is_empty(), "tests that do not exist: {cited:#?}");
}

fn is_test_name(code: &str) -> bool {
    code.matches('_').count() >= 3
        && code.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}
