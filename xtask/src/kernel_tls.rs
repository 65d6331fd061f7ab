//! `cargo xtask kernel-tls`: runs the tests of TLS under Debian's newest Linux, in an emulator.
//!
//! The kernels of many small machines have no TLS, or cannot change its keys. There `cargo xtask test` never meets that code.

use crate::setup::{self, unless_stamped};
use crate::shell::{Failed, Shell};

const PACKAGES: [&str; 5] = ["qemu-system-x86", "busybox-static", "cpio", "kmod", "xz-utils"];
const FETCH: &str = "tests/kernel/fetch.sh";
const RUN: &str = "tests/kernel/run.sh";

/// Runs our own client against a listener, and then other clients against a node.
pub(crate) fn run(shell: &Shell) -> Result<(), Failed> {
    setup::run(shell)?;
    setup::install(shell, &PACKAGES)?;
    let dir = shell.setup_dir().join("kernel");
    let kernel = dir.display().to_string();
    unless_stamped(&dir, &[&shell.root().join(FETCH)], "", || shell.run(FETCH, &[&kernel]))?;
    shell.run("cargo", &["build", "--release", "-p", "minikafka-node"])?;
    let built = ["test", "--workspace", "--test", "protected", "--test", "security", "--no-run"];
    let messages =
        shell.read("cargo", &[&built[..], &["--message-format=json-render-diagnostics"]].concat())?;
    for (tests, filter) in [("protected", ""), ("security", "large_fetches")] {
        let program =
            executable(&messages, tests).ok_or_else(|| Failed(format!("cargo did not build {tests}")))?;
        shell.run(RUN, &[&kernel, &program, filter, "--include-ignored", "--test-threads=1"])?;
    }
    Ok(())
}

/// Finds the program of a file of tests in cargo's messages.
fn executable(messages: &str, name: &str) -> Option<String> {
    let messages = messages.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    let mut named = messages.filter(|message| message["target"]["name"] == name);
    named.find_map(|message| Some(message["executable"].as_str()?.to_owned()))
}
