//! Runs the compose file of `docs/apply.md`. It and the files that it mounts come from the page, so they cannot differ.

use std::fs;

use super::client::Client;
use super::engine::PROJECT;
use super::{Docker, compose};
use crate::shell::Failed;

const PAGE: &str = "docs/apply.md";
/// The page has one seed record. With this many, a health check that passes too early finds some missing.
const RECORDS: usize = 50_000;

/// Starts the compose file, uses it, and removes it.
pub(super) fn test(docker: &Docker<'_>) -> Result<(), Failed> {
    let file = write_files(docker)?;
    compose::with_cleanup(docker, &file, || {
        docker.compose(&file, &["up", "-d"])?;
        is_applied_when_healthy(docker)?;
        clients_can_read(docker)?;
        compose::wait_until_healthy(docker)
    })
}

/// Writes the files of the page, and returns the path of the compose file.
fn write_files(docker: &Docker<'_>) -> Result<String, Failed> {
    let failed = |e: std::io::Error| Failed(format!("the files of {PAGE}: {e}"));
    let page = fs::read_to_string(docker.shell.root().join(PAGE)).map_err(failed)?;
    let between = |start: &str, end: &str| {
        let text = page.split_once(start).and_then(|(_, rest)| rest.split_once(end));
        text.map(|(text, _)| text).ok_or_else(|| Failed(format!("{PAGE} has no {start:?} before {end:?}")))
    };

    let dir = docker.shell.setup_dir().join("recipe");
    let stack = dir.join("stack");
    fs::create_dir_all(&stack).map_err(failed)?;
    docker.shell.run_in(&stack, &[], "sh", &["-ec", between("```sh\n", "minikafka dev --apply")?])?;

    let seeds = stack.join("orders.jsonl");
    fs::write(&seeds, fs::read_to_string(&seeds).map_err(failed)?.repeat(RECORDS)).map_err(failed)?;

    let file = dir.join("compose.yml");
    fs::write(&file, between("```yaml\n", "```")?).map_err(failed)?;
    Ok(file.display().to_string())
}

/// Runs the health check in a loop, because the engine's own checks can be seconds apart.
fn is_applied_when_healthy(docker: &Docker<'_>) -> Result<(), Failed> {
    let script = "until minikafka health >/dev/null 2>&1; do sleep 0.01; done; \
                  minikafka export --topic orders --decode | grep -F '\"value\":{\"total\":12},\"valueSchema\"' | wc -l";
    let container = docker.container_of("kafka")?;
    let decoded = docker.read(&["exec", &container, "timeout", "120", "sh", "-c", script])?;
    if decoded != RECORDS.to_string() {
        return Err(Failed(format!("healthy with {decoded} of {RECORDS} records that their schema decodes")));
    }
    Ok(())
}

fn clients_can_read(docker: &Docker<'_>) -> Result<(), Failed> {
    let network = format!("{PROJECT}_default");
    for (client, broker) in [(Client::Host, "localhost:9092"), (Client::Network(&network), "kafka:19092")] {
        let read = format!("timeout 10 kcat -C -b {broker} -t orders -o beginning -c 1 -q -f %k");
        let key = client.run(docker, &read)?;
        if key != "ada" {
            return Err(Failed(format!("{broker} returned the key {key:?}, not that of the seed record")));
        }
    }
    Ok(())
}
