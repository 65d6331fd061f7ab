//! Decides whether a container is healthy although it has no ready node.
//!
//! The images that this one replaces have no health check. So the check must not fail where their container
//! counts as up:
//!
//! - The container runs tools, or a server that has no socket for health.
//! - A voter waits for others whose names do not resolve. Swarm publishes a name only when its container is
//!   healthy, so all voters would wait for each other.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::net::ToSocketAddrs;
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// How long a container that looks like one for a node may take to start it. This is longer than Confluent's
/// scripts wait for ZooKeeper, and shorter than the start period of the image's check.
const START_GRACE_PERIOD: Duration = Duration::from_secs(45);
/// A name that needs more time does not resolve. The whole check has six seconds.
const DNS_TIMEOUT: Duration = Duration::from_secs(2);

/// Parts of a command that is going to start a server.
const STARTERS: [&str; 9] = [
    "docker/run",
    "docker/launch",
    "kafka/run.sh",
    "zookeeper/run.sh",
    "start-kafka.sh",
    "start-zk.sh",
    "-server-start",
    "testcontainers",
    "tc-start.sh",
];
/// The address of Docker's name server in a container, as `/proc/net/tcp` has it.
const DOCKER_DNS: &str = "0B00007F:";

/// The variable with the file that a server applies before it is healthy.
pub const APPLY_VARIABLE: &str = "MINIKAFKA_APPLY";
/// The server locks this file once it has applied that one. Unlike the file itself, a lock does not outlive a restart.
const APPLIED: &str = "/tmp/minikafka-applied";

/// The value of [`APPLY_VARIABLE`].
pub fn file_to_apply() -> Option<OsString> {
    std::env::var_os(APPLY_VARIABLE).filter(|path| !path.is_empty())
}

/// Tells the image's health check that the file has been applied.
///
/// # Errors
///
/// `/tmp` cannot be written.
pub fn mark_applied() -> io::Result<()> {
    if is_here() {
        let file = fs::File::create(APPLIED)?;
        file.lock()?;
        std::mem::forget(file);
    }
    Ok(())
}

fn waits_for_file() -> bool {
    file_to_apply().is_some() && !fs::File::open(APPLIED).is_ok_and(|file| file.try_lock_shared().is_err())
}

/// Whether this program runs in the image, with or without a shell.
pub fn is_here() -> bool {
    Path::new("/etc/confluent/docker/run").exists()
        || crate::program().is_ok_and(|program| program == Path::new("/minikafka"))
}

/// What can be seen of a container from the inside.
pub struct Container {
    /// The command lines of its processes, with spaces between the words.
    commands: Vec<String>,
    /// Whether it has variables that only a node needs.
    is_for_node: bool,
    /// Whether it is meant for ZooKeeper.
    is_for_zookeeper: bool,
    /// Whether a TCP port accepts connections.
    listens: bool,
    /// Whether the file in [`APPLY_VARIABLE`] has not been applied yet.
    waits_for_file: bool,
    /// The time since its start.
    age: Duration,
}

/// The kinds of processes that serve.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Server {
    ZooKeeper,
    /// A Schema Registry, or a node with the properties of the user, which need not name the socket for
    /// health.
    Node,
    /// A node of the start scripts, or a step before it.
    NodeWithSocket,
}

impl Container {
    /// Looks at this container.
    pub fn this() -> Self {
        let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
        let commands = processes.filter_map(|process| fs::read(process.path().join("cmdline")).ok());
        let is_of_node = |(name, value): (OsString, OsString)| {
            let name = name.to_string_lossy();
            let ends = ["_LISTENERS", "_PROCESS_ROLES", "_ADVERTISED_HOST_NAME"];
            name.starts_with("KAFKA_") && ends.iter().any(|end| name.ends_with(end)) && !value.is_empty()
        };
        let sockets = ["/proc/net/tcp", "/proc/net/tcp6"].map(fs::read_to_string);
        Self {
            commands: commands.map(|line| String::from_utf8_lossy(&line).replace('\0', " ")).collect(),
            is_for_node: std::env::vars_os().any(is_of_node),
            is_for_zookeeper: crate::zookeeper::is_requested(),
            listens: sockets.iter().flatten().any(|table| has_listener(table)),
            waits_for_file: waits_for_file(),
            age: age().unwrap_or(Duration::MAX),
        }
    }

    /// Why the container is healthy though it has no socket for health. `None` if it is not.
    pub fn without_node(&self) -> Option<&'static str> {
        let is_young = self.age < START_GRACE_PERIOD;
        let has_starter = self.commands.iter().any(|line| STARTERS.iter().any(|part| line.contains(part)));
        match self.commands.iter().filter_map(|line| server(line, self.is_for_zookeeper)).max() {
            Some(Server::NodeWithSocket) => None,
            Some(Server::Node) if self.waits_for_file => None,
            Some(Server::ZooKeeper) | None if is_young && self.is_for_node => None,
            Some(Server::ZooKeeper | Server::Node) => {
                self.listens.then_some("The server accepts connections")
            }
            None if is_young && has_starter => None,
            None => Some("No server is running in this container"),
        }
    }
}

fn server(command: &str, is_for_zookeeper: bool) -> Option<Server> {
    let mut words = command.split_whitespace();
    let program = words.next()?.rsplit('/').next()?;
    let name =
        if program == "minikafka" { words.next().unwrap_or("dev").rsplit('/').next()? } else { program };
    match (name.trim_end_matches(".sh"), program == "minikafka") {
        ("zookeeper-server-start", _) | ("zookeeper", true) => Some(Server::ZooKeeper),
        ("zkServer", _) if command.contains(" start-foreground") => Some(Server::ZooKeeper),
        ("container", true) if is_for_zookeeper => Some(Server::ZooKeeper),
        ("container", true) if crate::is_for_schema_registry() => Some(Server::Node),
        ("container", true) => Some(Server::NodeWithSocket),
        ("start", true) if command.contains("--sources container") => Some(Server::NodeWithSocket),
        ("kafka-server-start" | "schema-registry-start", _)
        | ("start" | "dev" | "schema-registry" | "dashboard", true) => Some(Server::Node),
        _ => None,
    }
}

/// Whether a table of `/proc/net` has a socket in the state LISTEN.
fn has_listener(table: &str) -> bool {
    table.lines().any(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        matches!(fields[..], [_, local, _, "0A", ..] if !local.starts_with(DOCKER_DNS))
    })
}

/// The time since the start of process 1.
fn age() -> Option<Duration> {
    let now: f64 = fs::read_to_string("/proc/uptime").ok()?.split(' ').next()?.parse().ok()?;
    let status = fs::read_to_string("/proc/1/stat").ok()?;
    let ticks: f64 = status.rsplit_once(") ")?.1.split(' ').nth(19)?.parse().ok()?;
    let started = ticks / rustix::param::clock_ticks_per_second() as f64;
    Duration::try_from_secs_f64((now - started).max(0.0)).ok()
}

/// The voters that a node waits for, by its response to `/health/ready`, and whose names do not resolve.
pub fn unknown_voters(response: &str) -> Vec<String> {
    let response: serde_json::Value = serde_json::from_str(response).unwrap_or_default();
    let hosts = response["waits_for"].as_array().into_iter().flatten().filter_map(|host| host.as_str());
    let mut unknown: Vec<String> = hosts.map(str::to_owned).collect();
    let (found, names) = mpsc::channel();
    for host in unknown.clone() {
        let found = found.clone();
        std::thread::spawn(move || (host.as_str(), 0).to_socket_addrs().is_ok() && found.send(host).is_ok());
    }
    drop(found);
    let end = Instant::now() + DNS_TIMEOUT;
    while let Ok(name) = names.recv_timeout(end.saturating_duration_since(Instant::now())) {
        unknown.retain(|host| *host != name);
    }
    unknown
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(commands: &[&str]) -> Container {
        let commands = commands.iter().chain(&["minikafka health"]).map(|line| (*line).to_owned()).collect();
        Container {
            waits_for_file: false,
            commands,
            is_for_node: false,
            is_for_zookeeper: false,
            listens: false,
            age: Duration::from_secs(1),
        }
    }

    fn is_healthy(container: Container) -> bool {
        container.without_node().is_some()
    }

    #[test]
    fn container_without_a_server_is_healthy() {
        for command in ["sleep infinity", "kafka-console-consumer --topic start", "minikafka kafka-topics"] {
            assert!(is_healthy(container(&[command])), "{command}");
        }
        let shares_variables = || Container { is_for_node: true, ..container(&["sleep infinity"]) };
        assert!(!is_healthy(shares_variables()));
        assert!(is_healthy(Container { age: START_GRACE_PERIOD, ..shares_variables() }));
    }

    #[test]
    fn container_is_unhealthy_while_its_node_is_starting() {
        assert!(!is_healthy(container(&["bash -c sleep 5 && /etc/confluent/docker/run", "sleep 5"])));
        for command in ["/minikafka container run", "minikafka start --sources container /etc/k"] {
            let late = Container { age: Duration::MAX, listens: true, ..container(&[command]) };
            assert!(!is_healthy(late), "{command}");
        }
        let with_zookeeper = container(&["zookeeper-server-start z"]);
        assert!(!is_healthy(Container { is_for_node: true, listens: true, ..with_zookeeper }));
    }

    #[test]
    fn server_that_listens_is_unhealthy_until_it_has_applied_its_file() {
        let applying = |command| Container { listens: true, waits_for_file: true, ..container(&[command]) };
        assert!(!is_healthy(applying("minikafka dev --host 0.0.0.0")));
        assert!(is_healthy(applying("sleep infinity")));
    }

    #[test]
    fn server_without_a_health_socket_is_healthy_once_it_listens() {
        let servers =
            ["minikafka zookeeper", "zkServer.sh start-foreground", "bin/kafka-server-start.sh mine"];
        for command in servers {
            assert!(!is_healthy(Container { age: Duration::MAX, ..container(&[command]) }), "{command}");
            assert!(is_healthy(Container { listens: true, ..container(&[command]) }), "{command}");
        }
        assert!(!has_listener("0: 0B00007F:A1B3 00000000:0000 0A 0\n1: 0100007F:0885 0100007F:9C40 01 0"));
        assert!(has_listener("0: 00000000:0885 00000000:0000 0A 0"));
    }

    #[test]
    fn only_unresolvable_voters_are_reported_as_unknown() {
        assert_eq!(unknown_voters(r#"{"waits_for":["127.0.0.1","::1"]}"#), [""; 0]);
        assert_eq!(unknown_voters(r#"{"waits_for":["127.0.0.1","no\u0000name"]}"#), ["no\0name"]);
        assert_eq!(unknown_voters(r#"{"reasons":["the broker is starting"]}"#), [""; 0]);
    }
}
