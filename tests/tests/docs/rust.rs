//! Runs the Rust examples. They are compiled into this program from a copy, `programs.rs`, which a test here writes.
//!
//! A crate of their own would build the client library once more, and a build script would rebuild all test programs after
//! each change of a document.

use std::cell::RefCell;
use std::fs;
use std::sync::mpsc;

use minikafka_tests::setup;

use crate::markdown::{self, Block, Document, Kind};
use crate::programs::PROGRAMS;
use crate::terminal::TIMEOUT;

/// How the examples name the cluster. In the copy, a call of [`bootstrap`] takes its place.
const ADDRESS: &str = "\"localhost:9092\"";

/// The page of an example, its number among the Rust examples there, and its `main`.
pub(crate) type Program = (&'static str, usize, fn() -> Result<(), String>);

thread_local! {
    static BOOTSTRAP: RefCell<String> = const { RefCell::new(String::new()) };
}

/// The cluster of the example that runs in this thread.
pub(crate) fn bootstrap() -> String {
    BOOTSTRAP.with_borrow(String::clone)
}

fn examples(page: &Document) -> impl Iterator<Item = &Block> {
    page.examples().filter(|block| block.kind == Kind::Rust)
}

/// Runs one example to its end.
pub(crate) fn run(page: &Document, block: &Block, bootstrap: String, place: &str) {
    let number = examples(page).position(|other| other.line == block.line);
    let program = PROGRAMS.iter().find(|(path, at, _)| *path == page.path && Some(*at) == number);
    let main = program.unwrap_or_else(|| panic!("{place} is not in programs.rs yet: run the tests again")).2;
    let (ended, result) = mpsc::channel();
    std::thread::spawn(move || {
        BOOTSTRAP.set(bootstrap);
        ended.send(main())
    });
    match result.recv_timeout(TIMEOUT) {
        Ok(Ok(())) => {}
        Ok(Err(error)) => panic!("{place} fails: {error}"),
        Err(why) => panic!("{place} does not run to its end: {why}"),
    }
}

/// What `programs.rs` must contain.
fn copy() -> String {
    let (mut rows, mut modules) = (String::new(), String::new());
    for page in markdown::pages() {
        for (number, block) in examples(&page).enumerate() {
            let path = &page.path;
            assert!(block.text.contains(ADDRESS), "{path}:{}: name the cluster {ADDRESS}", block.line);
            let stem =
                path.trim_end_matches(".md").to_lowercase().replace(|c: char| !c.is_alphanumeric(), "_");
            let code = block.text.replace(ADDRESS, "crate::rust::bootstrap()");
            rows += &format!("    ({path:?}, {number}, {stem}_{number}::run),\n");
            modules += &format!(
                "\nmod {stem}_{number} {{\nuse client as minikafka_client;\n\
                 pub(super) fn run() -> std::result::Result<(), String> {{ main().map_err(|e| e.to_string()) }}\n\n{code}}}\n"
            );
        }
    }
    format!(
        "//! The Rust examples of the documents. `rust.rs` writes this file: change the documents instead.\n\n\
         pub(crate) const PROGRAMS: &[crate::rust::Program] = &[\n{rows}];\n{modules}"
    )
}

#[test]
fn the_compiled_rust_examples_match_the_documentation() {
    let copy = copy();
    if copy != include_str!("programs.rs") {
        fs::write(setup::root().join("tests/tests/docs/programs.rs"), copy).expect("the copy can be written");
        panic!(
            "tests/tests/docs/programs.rs was not up to date. It is now: run the tests again, and commit it."
        );
    }
}
