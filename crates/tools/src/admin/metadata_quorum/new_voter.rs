//! The controller that `add-controller` adds. Its own configuration and its metadata directory say who it is.

use client::messages::AddRaftVoterRequest;
use client::messages::add_raft_voter_request::Listener;
use metadata::config::listeners::split_listener;
use protocol::{StrBytes, base64_id, parse_base64_id};
use uuid::Uuid;

use crate::connect::Properties;
use crate::files;

/// How long the leader waits until the new voter has its log.
const TIMEOUT_MS: i32 = 30_000;

/// The request for the controller with this configuration. The errors have the words of Apache Kafka.
pub(super) fn request(config: &Properties) -> Result<AddRaftVoterRequest, String> {
    let id = config.get("node.id").ok_or_else(|| invalid("node.id not found in configuration file"))?;
    let id = match id.trim().parse::<i32>() {
        Ok(id @ 0..) => id,
        Ok(_) => return Err(invalid("node.id was negative in configuration file")),
        Err(_) => return Err(invalid("node.id is not a number")),
    };
    if !entries(config, "process.roles").any(|role| role == "controller") {
        return Err(invalid("process.roles did not contain 'controller' in configuration file"));
    }
    Ok(AddRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_timeout_ms(TIMEOUT_MS)
        .with_voter_id(id)
        .with_voter_directory_id(directory_id(config)?)
        .with_listeners(listeners(config)?))
}

/// The controller of a request, in words.
pub(super) fn describe(request: &AddRaftVoterRequest) -> String {
    let endpoints: Vec<String> = request
        .listeners
        .iter()
        .map(|listener| endpoint(&listener.name, &listener.host, listener.port))
        .collect();
    let id = request.voter_id;
    let directory = base64_id(request.voter_directory_id);
    format!("controller {id} with directory id {directory} and endpoints: {}", endpoints.join(", "))
}

/// A listener as a configuration has it.
pub(super) fn endpoint(name: &str, host: &str, port: u16) -> String {
    if host.contains(':') { format!("{name}://[{host}]:{port}") } else { format!("{name}://{host}:{port}") }
}

fn directory_id(config: &Properties) -> Result<Uuid, String> {
    let dir = config.get("metadata.log.dir").map(|dir| dir.trim()).or(entries(config, "log.dirs").next());
    let dir = dir.ok_or_else(|| invalid("Neither metadata.log.dir nor log.dirs were found"))?;
    let meta = files::properties(&format!("{dir}/meta.properties"))
        .map_err(|_| format!("Unable to read meta.properties from {dir}"))?;
    let id = meta.get("directory.id").and_then(|id| parse_base64_id(id));
    id.ok_or_else(|| format!("No directory id found in {dir}"))
}

fn listeners(config: &Properties) -> Result<Vec<Listener>, String> {
    const NAMES: &str = "controller.listener.names";
    if !config.contains_key(NAMES) {
        return Err(invalid("controller.listener.names was not found"));
    }
    let find = |listener_name: String| {
        let all = entries(config, "advertised.listeners").chain(entries(config, "listeners"));
        let found = all.filter_map(split_listener).find(|(name, ..)| *name == listener_name);
        let (name, host, port) = found.ok_or_else(|| {
            format!("Cannot find information about controller listener name: {listener_name}")
        })?;
        let host = if host.is_empty() { "localhost".to_owned() } else { host };
        Ok(Listener::default()
            .with_name(StrBytes::from_string(name))
            .with_host(StrBytes::from_string(host))
            .with_port(port))
    };
    entries(config, NAMES).map(str::to_uppercase).map(find).collect()
}

fn entries<'a>(config: &'a Properties, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    config
        .get(key)
        .into_iter()
        .flat_map(|list| list.split(','))
        .map(str::trim)
        .filter(|entry| !entry.is_empty())
}

fn invalid(reason: &str) -> String {
    format!("{reason}. Is this a valid controller configuration file?")
}
