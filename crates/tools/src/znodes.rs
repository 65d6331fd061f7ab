//! The metadata in ZooKeeper, for the options of Apache Kafka 2 and 3 that go there instead of to a broker.
//!
//! Scripts use them before any broker runs, and where the brokers would ask for a login. So the tools read
//! and write the znodes themselves, as Apache Kafka's did. A change and its notification are one transaction.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use metadata::config::listeners::SecurityProtocol;
use metadata::config::{Layers, StaticConfig, alter};
use metadata::zookeeper::znode::{BrokerZnode, ConfigChange, ConfigZnode, ZnodeError};
use net::tls::Lookup;
use security::jaas;
use zookeeper::client::{Client, CreateMode, Error, Operation, Security, Servers, SetAcl, Sources};

use crate::connect::{Properties, QUIET_PERIOD};
use crate::files;
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;

/// How long a tool waits for a ZooKeeper that may still be starting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const NO_ZOOKEEPER: &str = "A cluster in KRaft mode has no ZooKeeper: use --bootstrap-server";
/// How often a change is tried while others change the same znode.
const ATTEMPTS: usize = 100;

/// A session with ZooKeeper.
pub(crate) struct Znodes {
    client: Client,
}

fn failed(path: &str, error: impl Display) -> Exception {
    Exception::new("org.apache.zookeeper.KeeperException", format!("{path}: {error}"))
}

/// Reads how a command protects its connection to ZooKeeper, from `zookeeper.*` properties and the options
/// for a JVM.
///
/// # Errors
///
/// A keystore or truststore cannot be used, or the properties contradict each other.
pub fn security(properties: Lookup<'_>, java_options: &str, default_acl: SetAcl) -> Result<Security, String> {
    // A container's KAFKA_OPTS may name a file that only its broker needs.
    let jaas = jaas::named_file(java_options, files::jaas_text).inspect_err(|error| files::warn(error));
    Security::read(&Sources { properties, java_options, jaas: &jaas.unwrap_or_default() }, default_acl)
}

/// Like [`security()`], for a tool. `properties` take precedence over those in `tls_file`.
pub(crate) fn security_of_tool(
    tls_file: Option<&str>,
    properties: Properties,
    default_acl: SetAcl,
) -> Thrown<Security> {
    let mut all = tls_file.map(files::properties).transpose()?.unwrap_or_default();
    all.extend(properties);

    let java_options = std::env::var("KAFKA_OPTS").unwrap_or_default();
    security(&|key| all.get(key).cloned(), &java_options, default_acl).map_err(Exception::illegal_argument)
}

/// A broker in ZooKeeper mode that has only defaults.
fn any_broker() -> Thrown<StaticConfig> {
    let keys = Properties::from([("zookeeper.connect".to_owned(), "localhost:2181".to_owned())]);
    StaticConfig::new(keys).map_err(invalid_config)
}

/// Checks the configuration of a topic. No broker does that for a change in ZooKeeper.
pub(crate) fn check_topic_config(keys: &Properties) -> Thrown<()> {
    alter::validate_topic(keys, &Layers::of(&any_broker()?)).map_err(invalid_config)
}

/// Checks new keys of one broker or of all. With a key that cannot change at run time, a broker would refuse
/// every later change.
pub(crate) fn check_broker_config(keys: &Properties, per_broker: bool) -> Thrown<()> {
    alter::check_dynamic(keys, per_broker, &any_broker()?).map_err(invalid_config)
}

/// The exception for a wrong key or value.
pub(crate) fn invalid_config(why: impl Display) -> Exception {
    Exception::new("org.apache.kafka.common.errors.InvalidConfigurationException", why.to_string())
}

/// The addresses of the brokers' listeners with a security protocol, separated by commas. The default is
/// PLAINTEXT.
///
/// # Errors
///
/// ZooKeeper cannot be reached, or knows no such broker.
pub async fn brokers_in_zookeeper(address: &str, protocol: Option<&str>) -> Result<String, String> {
    let protocol = protocol.and_then(SecurityProtocol::for_name).unwrap_or(SecurityProtocol::Plaintext);
    let found = async { Znodes::connect(address, None).await?.addresses(protocol).await };
    found.await.map_err(|exception| exception.message())
}

impl Znodes {
    /// Connects to `HOST:PORT,…[/CHROOT]`. The first change creates the chroot.
    pub(crate) async fn connect(address: &str, tls_file: Option<&str>) -> Thrown<Self> {
        Self::connect_with(address, security_of_tool(tls_file, Properties::new(), SetAcl::IfAuthenticated)?)
            .await
    }

    /// Like [`Znodes::connect`], with settings from elsewhere.
    pub(crate) async fn connect_with(address: &str, security: Security) -> Thrown<Self> {
        let mut opening = pin!(Client::open(Servers::new(address, CONNECT_TIMEOUT, security), None));
        let opened = match tokio::time::timeout(QUIET_PERIOD, &mut opening).await {
            Ok(opened) => opened,
            Err(_) => {
                screen::warn(format!("Cannot connect to ZooKeeper at {address}. {NO_ZOOKEEPER}. Retrying."));
                opening.await
            }
        };

        match opened {
            Ok(client) => Ok(Self { client }),
            Err(error @ Error::NoHosts) => {
                let message = format!(
                    "Timed out waiting for a connection to ZooKeeper at {address}: {error}. If it expects TLS, \
                     check the TLS settings. {NO_ZOOKEEPER}"
                );
                Err(Exception::new("kafka.zookeeper.ZooKeeperClientTimeoutException", message))
            }
            Err(error) => Err(failed(address, error)),
        }
    }

    /// The data and the version of a znode, if it exists.
    async fn get(&self, path: &str) -> Thrown<Option<(Vec<u8>, i32)>> {
        match self.client.get_data(path).await {
            Ok((data, stat)) => Ok(Some((data, stat.version))),
            Err(Error::NoNode) => Ok(None),
            Err(error) => Err(failed(path, error)),
        }
    }

    /// What a znode holds, if it exists.
    pub(crate) async fn read<T>(
        &self,
        path: &str,
        decode: fn(&[u8]) -> Result<T, ZnodeError>,
    ) -> Thrown<Option<T>> {
        self.get(path).await?.map(|(data, _)| decode(&data).map_err(|error| failed(path, error))).transpose()
    }

    /// The sorted names below a znode. A missing one has none.
    pub(crate) async fn children(&self, path: &str) -> Thrown<Vec<String>> {
        let mut names = match self.client.get_children(path).await {
            Err(Error::NoNode) => Vec::new(),
            found => found.map_err(|error| failed(path, error))?.0,
        };
        names.sort_unstable();
        Ok(names)
    }

    async fn create_parent(&self, path: &str) -> Thrown<()> {
        let parent = path
            .rsplit_once('/')
            .map(|(parent, _)| parent)
            .filter(|parent| !parent.is_empty())
            .unwrap_or("/");
        self.client.create_all(parent).await.map_err(|error| failed(parent, error))
    }

    /// Creates the first znode, and writes the others with it. Returns false, and writes nothing, if the
    /// first one exists.
    pub(crate) async fn create(&self, first: (&str, &[u8]), others: &[(&str, &[u8])]) -> Thrown<bool> {
        for (path, _) in others.iter().chain([&first]) {
            self.create_parent(path).await?;
        }
        let mut multi = Vec::new();
        for (path, data) in others {
            multi.push(match self.get(path).await? {
                Some(_) => Operation::SetData(path, data, None),
                None => Operation::Create(path, data, CreateMode::Persistent),
            });
        }
        let (path, data) = first;
        multi.push(Operation::Create(path, data, CreateMode::Persistent));
        // These errors mean that another writer came first, so the change is applied to its result.
        match self.client.multi(&multi).await.map_err(|failure| failure.error) {
            Ok(_) => Ok(true),
            Err(Error::NodeExists) => Ok(false),
            Err(error) => Err(failed(path, error)),
        }
    }

    /// Replaces what a znode holds, without losing a change that somebody makes meanwhile. For `change`,
    /// `None` is a missing znode. `notification` is the beginning of a path that the brokers watch, and its
    /// data.
    pub(crate) async fn change<T>(
        &self,
        path: &str,
        decode: fn(&[u8]) -> Result<T, ZnodeError>,
        notification: Option<(&str, Bytes)>,
        change: impl Fn(Option<T>) -> Thrown<Option<Bytes>>,
    ) -> Thrown<()> {
        let failed = |error: &dyn Display| failed(path, error);
        for _ in 0..ATTEMPTS {
            let old = self.get(path).await?;
            let decoded =
                old.as_ref().map(|(data, _)| decode(data)).transpose().map_err(|error| failed(&error))?;
            let new = change(decoded)?;

            let operation = match (old, &new) {
                (None, None) => return Ok(()),
                (None, Some(data)) => {
                    self.create_parent(path).await?;
                    Operation::Create(path, data, CreateMode::Persistent)
                }
                (Some((_, version)), Some(data)) => Operation::SetData(path, data, Some(version)),
                (Some((_, version)), None) => Operation::Delete(path, Some(version)),
            };

            let mut multi = vec![operation];
            if let Some((start, data)) = &notification {
                self.create_parent(start).await?;
                multi.push(Operation::Create(start, data, CreateMode::PersistentSequential));
            }

            match self.client.multi(&multi).await.map_err(|failure| failure.error) {
                Err(Error::BadVersion | Error::NodeExists | Error::NoNode) => {}
                done => return done.map(drop).map_err(|error| failed(&error)),
            }
        }

        Err(failed(&"too many concurrent modifications"))
    }

    /// The keys of the entity with this path below `/config`.
    pub(crate) async fn config(&self, entity_path: &str) -> Thrown<Vec<(String, String)>> {
        Ok(self.read(&format!("/config/{entity_path}"), ConfigZnode::decode).await?.unwrap_or_default().0)
    }

    /// Sets and deletes keys of an entity, and tells the brokers. `check` sees all keys that it will have.
    pub(crate) async fn change_config(
        &self,
        entity_path: &str,
        (added, deleted): (&Properties, &[String]),
        check: impl Fn(&Properties) -> Thrown<()>,
    ) -> Thrown<()> {
        let notification =
            (ConfigChange::PATH, ConfigChange { entity_path: entity_path.to_owned() }.encode());
        let change = |old: Option<ConfigZnode>| {
            let mut keys: Properties = old.unwrap_or_default().0.into_iter().collect();
            let missing: Vec<&str> =
                deleted.iter().filter(|key| !keys.contains_key(*key)).map(String::as_str).collect();
            if !missing.is_empty() {
                return Err(invalid_config(format!("Invalid config(s): {}", missing.join(","))));
            }
            keys.extend(added.clone());
            keys.retain(|key, _| !deleted.contains(key));
            check(&keys)?;
            Ok(Some(ConfigZnode(keys.into_iter().collect()).encode()))
        };
        self.change(&format!("/config/{entity_path}"), ConfigZnode::decode, Some(notification), change).await
    }

    /// The brokers that run, by their ids.
    pub(crate) async fn brokers(&self) -> Thrown<BTreeMap<i32, BrokerZnode>> {
        let mut brokers = BTreeMap::new();
        for id in self.children("/brokers/ids").await?.iter().filter_map(|id| id.parse().ok()) {
            brokers.extend(
                self.read(&BrokerZnode::path(id), BrokerZnode::decode).await?.map(|broker| (id, broker)),
            );
        }
        Ok(brokers)
    }

    /// The addresses at which the brokers ask for neither TLS nor a login, for a tool that does its work
    /// through them.
    pub(crate) async fn plain_addresses(&self) -> Thrown<String> {
        self.addresses(SecurityProtocol::Plaintext).await
    }

    async fn addresses(&self, protocol: SecurityProtocol) -> Thrown<String> {
        let listeners = self.brokers().await?.into_values().flat_map(|broker| broker.listeners);
        let matching = listeners.filter(|listener| listener.security_protocol == protocol.code());
        let addresses = matching.map(|listener| match listener.host.contains(':') {
            true => format!("[{}]:{}", listener.host, listener.port),
            false => format!("{}:{}", listener.host, listener.port),
        });
        Some(addresses.collect::<Vec<_>>().join(",")).filter(|list| !list.is_empty()).ok_or_else(|| {
            Exception::command_failed(format!(
                "No broker with a {} listener is registered in ZooKeeper. Use --bootstrap-server",
                protocol.name()
            ))
        })
    }
}
