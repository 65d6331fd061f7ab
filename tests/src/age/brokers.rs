//! Starts the three brokers of the soak, and configures clients for them.

use std::path::PathBuf;

use client::{Client, ClientBuilder};
use tempfile::TempDir;

use super::{Result, settings};
use crate::certificates::{Authority, STORE_PASSWORD, shown};
use crate::cluster::{Cluster, Mode, Role};
use crate::dev::Dev;
use crate::node::cgroup::{Container, Limits};
use crate::node::output::Output;
use crate::node::ports::free_port;
use crate::node::{LOOPBACK, Node, Target};

const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
/// How many warnings of each process are printed after a failure.
const LAST_WARNINGS: usize = 20;

/// How the brokers run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deployment {
    /// Three processes, each a broker and a controller.
    KRaft,
    /// Three processes and the built-in ZooKeeper server, which is neither limited nor measured.
    ZooKeeper,
    /// One process of `dev`, which gets the limits of three brokers. All its connections use TLS.
    Dev,
}

pub(super) struct Brokers {
    pub(super) deployment: Deployment,
    /// The settings of an ordinary client.
    ordinary: ClientBuilder,
    /// The settings for the listener with TLS and SASL.
    secured: ClientBuilder,
    running: Running,
    /// After `running`, because only an empty cgroup can be removed.
    _containers: Vec<Container>,
}

enum Running {
    Cluster { cluster: Box<Cluster>, _authority: Authority },
    Dev { dev: Dev, data: TempDir },
}

/// A process with one or three brokers.
pub(super) struct Process<'a> {
    pub(super) pid: u32,
    pub(super) data: PathBuf,
    pub(super) output: &'a Output,
}

impl Brokers {
    pub(super) fn start(deployment: Deployment, limits: Limits) -> Result<Self> {
        match deployment {
            Deployment::KRaft => Self::cluster(deployment, Mode::KRAFT, limits),
            Deployment::ZooKeeper => Self::cluster(deployment, Mode::ZOOKEEPER, limits),
            Deployment::Dev => Self::dev(limits),
        }
    }

    fn cluster(deployment: Deployment, mode: Mode, limits: Limits) -> Result<Self> {
        let containers = (1..=3).map(|id| Container::new(id, limits, 1)).collect::<Result<Vec<_>>>()?;
        let authority = Authority::new();
        let keystore = shown(&authority.issue("broker").store);
        let jaas = format!("{SCRAM_MODULE};");
        let metrics = format!("http://{LOOPBACK}:0");
        let mut properties = vec![
            ("metrics.listener", metrics.as_str()),
            ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL"),
            ("ssl.keystore.location", &keystore),
            ("ssl.keystore.password", STORE_PASSWORD),
            ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
            ("listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config", &jaas),
        ];
        properties.extend(settings::COMMON);
        if mode == Mode::KRAFT {
            properties.extend(settings::KRAFT);
        }

        let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], mode, &properties);
        let addresses: Vec<_> = cluster.nodes.iter().map(|node| add_secured_listener(node, mode)).collect();
        cluster.format();
        for (node, container) in cluster.nodes.iter_mut().zip(&containers) {
            container.start(|| node.spawn())?;
        }
        cluster.nodes.iter().for_each(|node| node.wait_ready(0));

        let plain: Vec<_> = cluster.nodes.iter().map(Node::bootstrap).collect();
        let ordinary = Client::builder().bootstrap_servers(plain.join(","));
        let secured = Client::builder()
            .bootstrap_servers(addresses.join(","))
            .set("security.protocol", "SASL_SSL")?
            .set("ssl.truststore.type", "PEM")?
            .set("ssl.truststore.location", &shown(&authority.certificate()))?;
        let running = Running::Cluster { cluster: Box::new(cluster), _authority: authority };
        Ok(Self { deployment, ordinary, secured, running, _containers: containers })
    }

    fn dev(limits: Limits) -> Result<Self> {
        let container = Container::new(1, limits, 3)?;
        let data = tempfile::Builder::new().prefix("minikafka-age-").tempdir()?;
        let dir = shown(data.path());

        // The secured listener keeps its usual name, and by default offers only PLAIN.
        let jaas = format!("{SCRAM_MODULE};");
        let scram = [
            ("listener.name.plaintext.sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
            ("listener.name.plaintext.scram-sha-256.sasl.jaas.config", &jaas),
        ];
        let properties = scram.iter().chain(settings::COMMON).chain(settings::KRAFT);
        let overrides: Vec<_> = properties.map(|(key, value)| format!("--override={key}={value}")).collect();

        // The control API is off by default with TLS, but its request log must level off too.
        let mut words = vec!["--security-protocol=SASL_SSL", "--steer=loopback", "--data", &dir];
        words.extend(overrides.iter().map(String::as_str));
        let dev = container.start(|| Dev::three(&words))?;

        let mut ordinary = Client::builder();
        for (key, value) in dev.ready["admin"]["java"].as_object().ok_or("dev printed no client settings")? {
            ordinary = ordinary.set(key, value.as_str().unwrap_or_default())?;
        }
        let (secured, running) = (ordinary.clone(), Running::Dev { dev, data });
        Ok(Self { deployment: Deployment::Dev, ordinary, secured, running, _containers: vec![container] })
    }

    /// A client with its own connections and these further properties.
    pub(super) fn client(&self, id: &str, properties: &[(&str, &str)]) -> Result<Client> {
        let mut builder = self.ordinary.clone().set("client.id", id)?;
        for (key, value) in properties {
            builder = builder.set(key, value)?;
        }
        Ok(builder.build()?)
    }

    /// A client that connects with TLS and SCRAM.
    pub(super) fn scram_client(&self, user: &str, password: &str) -> Result<Client> {
        let jaas = format!("{SCRAM_MODULE} username=\"{user}\" password=\"{password}\";");
        let builder = self.secured.clone().set("sasl.mechanism", "SCRAM-SHA-256")?;
        Ok(builder.set("sasl.jaas.config", &jaas)?.build()?)
    }

    pub(super) fn processes(&self) -> Vec<Process<'_>> {
        match &self.running {
            Running::Cluster { cluster, .. } => {
                let nodes = cluster.nodes.iter().filter(|node| node.is_running());
                nodes
                    .map(|node| Process { pid: node.pid(), data: node.data(), output: node.output() })
                    .collect()
            }
            Running::Dev { dev, data } => {
                vec![Process { pid: dev.child.id(), data: data.path().to_owned(), output: &dev.output }]
            }
        }
    }

    pub(super) fn check_alive(&mut self) -> Result {
        let ended = match &mut self.running {
            Running::Cluster { cluster, .. } => {
                cluster.nodes.iter_mut().find_map(|node| Some((node.take_end()?, node.output().tail())))
            }
            Running::Dev { dev, .. } => dev.child.try_wait()?.map(|status| (status, dev.output.tail())),
        };
        match ended {
            Some((status, tail)) => Err(format!("a node died ({status}) after these lines:\n{tail}").into()),
            None => Ok(()),
        }
    }

    pub(super) fn print_warnings(&self) {
        for Process { pid, output, .. } in self.processes() {
            let log = output.text(0);
            let warnings: Vec<_> = log.lines().filter(|line| !line.contains("] INFO ")).collect();
            let last = &warnings[warnings.len().saturating_sub(LAST_WARNINGS)..];
            eprintln!("last warnings of process {pid}:\n{}", last.join("\n"));
        }
    }
}

/// Returns the address of the new listener.
fn add_secured_listener(node: &Node, mode: Mode) -> String {
    let address = format!("{LOOPBACK}:{}", free_port());
    let mut listeners = format!("PLAINTEXT://{},SASL_SSL://{address}", node.bootstrap());
    if mode == Mode::KRAFT {
        listeners.push_str(&format!(",CONTROLLER://{LOOPBACK}:{}", node.controller_port()));
    }
    node.set("listeners", Some(&listeners));
    address
}
