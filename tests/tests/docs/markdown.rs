//! Reads a document: its headings, its links, and the examples that must run.

use std::fs;
use std::path::Path;

use minikafka_tests::setup;

/// Languages of blocks that are no shell or Rust examples. An unknown language is an error, so that no example hides
/// behind `bash` or behind no language at all.
const NOT_RUN: &[&str] =
    &["go", "java", "js", "json", "kotlin", "properties", "python", "text", "toml", "yaml"];
/// The line before a block that cannot run begins like this, and goes on with the reason.
const MARK: &str = "<!-- not run:";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Shell,
    Rust,
}

/// An example that must run.
pub(crate) struct Block {
    pub(crate) kind: Kind,
    /// The line of its opening fence.
    pub(crate) line: usize,
    pub(crate) text: String,
}

pub(crate) struct Document {
    /// Relative to the root of the repository.
    pub(crate) path: String,
    /// The number of lines.
    pub(crate) length: usize,
    /// The lines outside of blocks, with their numbers.
    pub(crate) prose: Vec<(usize, String)>,
    examples: Vec<Block>,
    /// The lines of blocks whose language is unknown.
    unknown: Vec<usize>,
}

impl Document {
    pub(crate) fn read(path: &str) -> Document {
        let text = fs::read_to_string(setup::root().join(path)).unwrap_or_else(|e| panic!("{path}: {e}"));
        Document::parse(path, &text)
    }

    fn parse(path: &str, text: &str) -> Document {
        let (mut prose, mut examples, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
        let mut lines = (1..).zip(text.lines());
        let mut is_marked = false;
        while let Some((number, line)) = lines.next() {
            let content = line.trim_start();
            let Some(fence) = ["```", "~~~"].into_iter().find(|fence| content.starts_with(fence)) else {
                let reason = content.strip_prefix(MARK).and_then(|rest| rest.strip_suffix("-->"));
                is_marked = reason.is_some_and(|reason| !reason.trim().is_empty());
                prose.push((number, line.to_owned()));
                continue;
            };
            // A block in a list is indented as a whole.
            let indent = &line[..line.len() - content.len()];
            let inside = lines.by_ref().map(|(_, line)| line).take_while(|line| line.trim() != fence);
            let text = inside.flat_map(|line| [line.strip_prefix(indent).unwrap_or(line), "\n"]).collect();
            match &content[fence.len()..] {
                _ if std::mem::take(&mut is_marked) => {}
                "sh" => examples.push(Block { kind: Kind::Shell, line: number, text }),
                "rust" => examples.push(Block { kind: Kind::Rust, line: number, text }),
                language if NOT_RUN.contains(&language) => {}
                _ => unknown.push(number),
            }
        }
        Document { path: path.to_owned(), length: text.lines().count(), prose, examples, unknown }
    }

    /// The blocks that must run.
    pub(crate) fn examples(&self) -> impl Iterator<Item = &Block> {
        let Document { path, unknown, .. } = self;
        assert!(unknown.is_empty(), "{path}, lines {unknown:?}: a block is sh, rust or one of {NOT_RUN:?}");
        self.examples.iter()
    }

    pub(crate) fn line_of(&self, heading: &str) -> usize {
        let found = self.prose.iter().find(|(_, line)| line == heading);
        found.unwrap_or_else(|| panic!("{} has no heading {heading:?}", self.path)).0
    }
}

/// The documents whose examples are run.
pub(crate) fn pages() -> Vec<Document> {
    let paths = ["README.md", "CONTRIBUTING.md"].map(str::to_owned).into_iter().chain(below("docs"));
    paths.map(|path| Document::read(&path)).collect()
}

/// The paths of all documents in a folder of the repository, in order.
pub(crate) fn below(folder: &str) -> Vec<String> {
    entries(folder).into_iter().filter(|path| path.ends_with(".md")).collect()
}

/// The paths of all files and folders below a folder of the repository, in order. Hidden folders and those of builds are not entered.
pub(crate) fn entries(folder: &str) -> Vec<String> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(setup::root().join(folder)).expect("the folder can be read").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = Path::new(folder).join(&name).display().to_string();
        let is_foreign = name.starts_with('.') || ["target", "node_modules"].contains(&name.as_str());
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) && !is_foreign {
            paths.extend(entries(&path));
        }
        paths.push(path);
    }
    paths.sort();
    paths
}

#[test]
fn a_not_run_comment_skips_only_the_next_code_block_and_needs_a_reason() {
    let text =
        "<!-- not run: why -->\n```sh\na\n```\n```sh\nb\n```\n<!-- not run: -->\n  ```rust\n  c\n  ```\n";
    let page = Document::parse("page", text);
    let found: Vec<_> = page.examples().map(|block| (block.kind, block.line, block.text.as_str())).collect();
    assert_eq!(found, [(Kind::Shell, 5, "b\n"), (Kind::Rust, 9, "c\n")]);
    assert_eq!(Document::parse("page", "```\na\n```\n```bash\nb\n```\n```text\nc\n```").unknown, [1, 4]);
}
