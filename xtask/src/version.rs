//! `cargo xtask version`: prints, sets and checks the version.
//!
//! A file that can read the version from another file does so. Every other file is in [`PLACES`].

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;

use crate::shell::{Failed, files};

/// Files that spell out the package version.
struct Place {
    /// A folder stands for the Markdown files in it.
    paths: &'static [&'static str],
    /// The text directly before the version. A `*` stands for a name or a path.
    before: &'static str,
}

/// The version that all others must agree with.
const WORKSPACE: Place = Place { paths: &["Cargo.toml"], before: "[workspace.package]\nversion = \"" };
const MANUAL: &[&str] = &["README.md", "docs", "examples"];

const PLACES: &[Place] = &[
    WORKSPACE,
    // The crates have no stable API among themselves, so they require each other's exact version.
    Place {
        paths: &[
            "Cargo.toml",
            "bench/Cargo.toml",
            "client/Cargo.toml",
            "crates/net/Cargo.toml",
            "crates/security/Cargo.toml",
            "kits/rust/Cargo.toml",
        ],
        before: "path = \"*\", version = \"=",
    },
    Place {
        paths: &["Cargo.lock", "examples/avro/Cargo.lock"],
        before: "name = \"minikafka-*\"\nversion = \"",
    },
    Place { paths: &["Cargo.lock"], before: "name = \"billing\"\nversion = \"" },
    Place { paths: &["kits/python/src/minikafka/_program.py"], before: "\nVERSION = \"" },
    Place { paths: &["kits/node/package.json"], before: "\"version\": \"" },
    Place { paths: &["kits/node/src/program.ts"], before: "const VERSION = '" },
    Place { paths: &["kits/go/start.go"], before: "const Version = \"" },
    Place { paths: &["kits/go/clients/go.mod", "examples/go/go.mod"], before: "/kits/go v" },
    Place { paths: &["kits/java/src/main/java/minikafka/Program.java"], before: "String VERSION = \"" },
    Place {
        paths: &["kits/java/poms/minikafka.xml", "kits/java/poms/minikafka-program.xml"],
        before: "\n  <version>",
    },
    Place {
        paths: &[
            "kits/java/projects/quarkus/pom.xml",
            "kits/java/projects/spring/pom.xml",
            "kits/java/projects/spring-junit4/pom.xml",
        ],
        before: "<artifactId>minikafka</artifactId><version>",
    },
    Place { paths: &["kits/java/projects/gradle/build.gradle.kts"], before: "minikafka:minikafka*:" },
    Place {
        paths: &["examples/java/pom.xml"],
        before: "<artifactId>minikafka</artifactId>\n      <version>",
    },
    Place { paths: &["docker/Dockerfile"], before: "org.opencontainers.image.version=" },
    Place { paths: &["docker/chart/Chart.yaml"], before: "\nversion: " },
    Place { paths: &["docker/chart/Chart.yaml"], before: "\nappVersion: \"" },
    // File names, then Maven coordinates and image tags, then the Go module.
    Place { paths: MANUAL, before: "minikafka*-" },
    Place { paths: MANUAL, before: "minikafka*:" },
    Place { paths: &["docs/kits/go.md"], before: "@v" },
];

/// Ends the changelog's first heading until the release is made.
const UNRELEASED: &str = " (unreleased)";

/// Prints the version.
pub(crate) fn print(root: &Path) -> Result<(), Failed> {
    println!("{}", package_version(root)?);
    Ok(())
}

/// Fails if a place disagrees, or if `tag` is not the tag of this release.
pub(crate) fn check(root: &Path, tag: Option<&str>) -> Result<(), Failed> {
    let mut complaints = complaints(root)?;
    if let Some(tag) = tag {
        complaints.extend(check_tag(tag, &first_heading(root)?).err());
    }
    match complaints.is_empty() {
        true => Ok(()),
        false => Err(Failed(complaints.join("\n"))),
    }
}

/// Sets the version everywhere, except in the changelog.
pub(crate) fn set(root: &Path, version: &str) -> Result<(), Failed> {
    check_version(version).map_err(Failed)?;

    // Nothing is written until every file has been read, so that a missing file leaves all unchanged.
    let mut edited = BTreeMap::new();
    for place in PLACES {
        for path in place.files(root) {
            let text = edited.remove(&path).map_or_else(|| read(root, &path), Ok)?;
            edited.insert(path, with_version(&text, place.before, version));
        }
    }

    // Cargo would recompile a file that was written with the same text.
    for (path, text) in edited {
        if text != read(root, &path)? {
            fs::write(root.join(&path), text).map_err(|e| Failed(format!("{path}: {e}")))?;
            println!("{path}");
        }
    }
    check(root, None)
}

/// Describes each place that disagrees with the workspace's version.
pub(crate) fn complaints(root: &Path) -> Result<Vec<String>, Failed> {
    let version = package_version(root)?;
    let mut complaints = Vec::from_iter(check_version(&version).err());

    let heading = first_heading(root)?;
    if heading.trim_end_matches(UNRELEASED) != version {
        complaints.push(format!("CHANGELOG.md must start with a section for {version}, not for {heading}"));
    }

    for place in PLACES {
        for path in place.files(root) {
            let text = read(root, &path)?;
            let found = find_versions(&text, place.before);
            if found.is_empty() && place.paths != MANUAL {
                complaints.push(format!("{path} has no version after {:?}", place.before));
            }
            for range in found.into_iter().filter(|range| text[range.clone()] != version) {
                let line = text[..range.start].matches('\n').count() + 1;
                complaints.push(format!("{path}:{line} has version {}, not {version}", &text[range]));
            }
        }
    }
    Ok(complaints)
}

impl Place {
    /// The paths of its files. A page about upgrades is left out, because it names earlier versions.
    fn files(&self, root: &Path) -> Vec<String> {
        let mut paths = Vec::new();
        for path in self.paths {
            if !root.join(path).is_dir() {
                paths.push((*path).to_owned());
                continue;
            }
            let is_current = |page: &String| page.ends_with(".md") && !page.starts_with("upgrad");
            let pages = files(&root.join(path)).into_iter().filter(is_current);
            paths.extend(pages.map(|page| format!("{path}/{page}")));
        }
        paths
    }
}

fn read(root: &Path, path: &str) -> Result<String, Failed> {
    fs::read_to_string(root.join(path)).map_err(|e| Failed(format!("{path}: {e}")))
}

fn package_version(root: &Path) -> Result<String, Failed> {
    let text = read(root, "Cargo.toml")?;
    let version = text.split_once(WORKSPACE.before).and_then(|(_, rest)| rest.split('"').next());
    version.map(str::to_owned).ok_or_else(|| Failed("Cargo.toml has no version of the workspace".to_owned()))
}

fn first_heading(root: &Path) -> Result<String, Failed> {
    let changelog = read(root, "CHANGELOG.md")?;
    Ok(changelog.lines().find_map(|line| line.strip_prefix("## ")).unwrap_or_default().to_owned())
}

/// Finds each version of the form x.y.z that directly follows `before`.
fn find_versions(text: &str, before: &str) -> Vec<Range<usize>> {
    let version_at = |start: usize| {
        let minor = without_number(&text[start..])?.strip_prefix('.')?;
        let patch = without_number(minor)?.strip_prefix('.')?;
        Some(start..text.len() - without_number(patch)?.len())
    };
    let starts = text.match_indices(|c: char| c.is_ascii_digit()).map(|(start, _)| start);
    starts.filter(|start| ends_with(&text[..*start], before)).filter_map(version_at).collect()
}

fn with_version(text: &str, before: &str, version: &str) -> String {
    let mut edited = text.to_owned();
    for range in find_versions(text, before).into_iter().rev() {
        edited.replace_range(range, version);
    }
    edited
}

/// Whether `text` ends with `pattern`, which has at most one `*`.
fn ends_with(text: &str, pattern: &str) -> bool {
    let Some((head, tail)) = pattern.split_once('*') else { return text.ends_with(pattern) };
    let Some(text) = text.strip_suffix(tail) else { return false };
    let shortest = text.trim_end_matches(|c| is_in_name(c) || c == '/').len();
    (shortest..=text.len()).any(|end| text[..end].ends_with(head))
}

fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_')
}

/// The text after its leading digits, if it has any.
fn without_number(text: &str) -> Option<&str> {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit());
    (rest.len() < text.len()).then_some(rest)
}

/// Whether `text` is a number without a sign or leading zeros, which the registries reject.
fn is_number(text: &str) -> bool {
    text.parse::<u32>().is_ok_and(|number| number.to_string() == text)
}

fn check_version(version: &str) -> Result<(), String> {
    match version.split('.').count() == 3 && version.split('.').all(is_number) {
        true => Ok(()),
        false => Err(format!("a version is like 0.2.0, not {version:?}")),
    }
}

/// `heading` is the first one in the changelog.
fn check_tag(tag: &str, heading: &str) -> Result<(), String> {
    if heading.ends_with(UNRELEASED) {
        return Err(format!("{heading} cannot be tagged; first finish its section in CHANGELOG.md"));
    }
    match tag.strip_prefix('v') == Some(heading) {
        true => Ok(()),
        false => Err(format!("the tag of release {heading} is v{heading}, not {tag:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_after_the_given_text_change() {
        let text = "é minikafka-0.1.9.tgz minikafka-linux-x64-0.1.9.tgz log-0.1.9 minikafka 0.1.9";
        let expected = "é minikafka-0.1.10.tgz minikafka-linux-x64-0.1.10.tgz log-0.1.9 minikafka 0.1.9";
        assert_eq!(with_version(text, "minikafka*-", "0.1.10"), expected);
    }

    #[test]
    fn a_version_has_three_numbers() {
        assert_eq!(check_version("0.2.0").and(check_version("1.10.12")), Ok(()));
        for version in ["0.1", "0.1.", "0.1.01", "0.1.+1", "0.1.1-rc1", "v0.2.0"] {
            assert!(check_version(version).is_err(), "{version}");
        }
    }

    #[test]
    fn only_a_finished_release_has_a_tag() {
        assert_eq!(check_tag("v0.2.0", "0.2.0"), Ok(()));
        for tag in ["", "0.2.0", "v0.2.1"] {
            assert!(check_tag(tag, "0.2.0").is_err(), "{tag}");
        }
        assert!(check_tag("v0.2.0", "0.2.0 (unreleased)").is_err());
    }
}
