//! Finds every broker, and asks each about itself and its connections to the rest of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::{
    Admin, ClusterDescription, ConfigEntry, Each, Error, ErrorCode, Node, Reassignment, Resource, Result,
    Target, TopicPartition,
};
use futures_util::future::join_all;
use protocol::diagnosis::{self, Depth, Peer};
use protocol::messages::describe_client_quotas_request::ComponentData;
use protocol::messages::{DescribeClientQuotasRequest, DescribeLogDirsRequest, DescribeLogDirsResponse};
use protocol::versions::ApiKey;

use super::agreement::View;
use super::{is_denied, lacks};
use crate::snapshot::{
    Broker, BrokerState, CORDONED_DIRS, INTERNAL_TOPICS, MIN_ISR, SHARE_TOPIC, Unsupported,
};
use crate::words::list;

/// The code in DescribeConfigs for a value that is set for one broker.
const DYNAMIC_BROKER_SOURCE: i8 = 2;

/// All brokers that any broker lists.
#[derive(Default)]
pub(super) struct Contacts {
    pub(super) responding: BTreeMap<i32, Contact>,
    pub(super) failed: BTreeMap<i32, Error>,
}

/// A broker that responds.
#[derive(Clone)]
pub(super) struct Contact {
    /// Sends every request to this broker.
    pub(super) admin: Admin,
    pub(super) broker: Broker,
    pub(super) is_kraft: bool,
    pub(super) gaps: BTreeSet<String>,
    pub(super) unsupported: BTreeSet<Unsupported>,
    /// The cluster as this broker described it at first.
    cluster: ClusterDescription,
    /// The value of `cordoned.log.dirs`.
    cordoned: String,
    /// The result of a request for the controller, if this broker was sent one.
    controller: Option<Result<()>>,
}

/// Contacts the brokers that the bootstrap addresses list, and then any further ones that those list.
pub(super) async fn with_all(admin: &Admin, is_thorough: bool) -> Result<Contacts> {
    let mut listed = discover(admin, is_thorough).await?;
    let mut contacts = Contacts::default();
    for _ in 0..2 {
        let is_new = |node: &&Node| {
            !contacts.responding.contains_key(&node.id) && !contacts.failed.contains_key(&node.id)
        };
        let tries =
            listed.values().filter(is_new).map(|node| async { (node.id, open(admin, node, &listed).await) });
        for (id, contact) in join_all(tries).await {
            match contact {
                Ok(contact) => _ = contacts.responding.insert(id, contact),
                Err(error) => _ = contacts.failed.insert(id, error),
            }
        }

        let nodes = contacts.responding.values().flat_map(|contact| &contact.cluster.nodes);
        listed.extend(nodes.map(|node| (node.id, node.clone())));
    }

    contacts.check_connections(is_thorough).await;
    Ok(contacts)
}

async fn discover(admin: &Admin, queries_all: bool) -> Result<BTreeMap<i32, Node>> {
    let addresses = admin.client().bootstrap_nodes().iter().filter(|_| queries_all);
    let tries = addresses.map(|node| async move {
        Some((node, connect_once(admin, node).await?.describe_cluster().await.ok()?))
    });
    let (addresses, mut clusters): (Vec<_>, Vec<ClusterDescription>) =
        join_all(tries).await.into_iter().flatten().unzip();

    if clusters.iter().any(|cluster| cluster.cluster_id != clusters[0].cluster_id) {
        let found = addresses
            .iter()
            .zip(&clusters)
            .map(|(node, cluster)| format!("{node} (cluster id {})", cluster.cluster_id));
        let what = format!(
            "The bootstrap addresses belong to different clusters: {}. If they should be one, give all nodes the same cluster \
             id and the same controllers or ZooKeeper",
            list(found)
        );
        return Err(Error::Missing { what, code: ErrorCode::INCONSISTENT_CLUSTER_ID });
    }
    if clusters.is_empty() {
        clusters.push(admin.describe_cluster().await?);
    }
    Ok(clusters.into_iter().flat_map(|cluster| cluster.nodes).map(|node| (node.id, node)).collect())
}

/// A bootstrap list often has the addresses of stopped brokers, which are not worth waiting for.
async fn connect_once(admin: &Admin, node: &Arc<Node>) -> Option<Admin> {
    let client = admin.client().pinned_to(node.clone());
    client.connection(Target::Any).await.ok().map(|_| client.admin())
}

/// Contacts a broker at its advertised address. If that fails, looks for it at the other bootstrap addresses.
async fn open(admin: &Admin, node: &Node, listed: &BTreeMap<i32, Node>) -> Result<Contact> {
    let advertised = admin.client().pinned_to(Arc::new(node.clone())).admin();
    let error = match Contact::new(advertised, node).await {
        Ok(contact) => return Ok(contact),
        Err(error) => error,
    };

    let others = admin.client().bootstrap_nodes().iter().filter(|other| {
        listed.values().all(|node| node.address() != other.address())
            || error.code() == Some(ErrorCode::INVALID_REQUEST)
    });
    let tries = others.map(|other| async {
        // Without its configuration, the response does not show which broker has sent it.
        let contact = Contact::new(connect_once(admin, other).await?, node).await.ok();
        let is_identified = |contact: &Contact| {
            contact.gaps.is_empty() && !contact.unsupported.contains(&Unsupported::BrokerConfigs)
        };
        let mut contact = contact.filter(|contact| is_identified(contact) && !contact.is_cut_off())?;
        contact.broker.state = BrokerState::Misadvertised(format!(
            "responds at {}, but advertises {}",
            other.address(),
            node.address()
        ));
        Some(contact)
    });
    join_all(tries).await.into_iter().flatten().next().ok_or(error)
}

async fn broker_configs(admin: &Admin, id: i32) -> Result<Vec<ConfigEntry>> {
    let configs = admin.describe_configs(&[Resource::Broker(Some(id))]).await.and_then(Each::all)?;
    Ok(configs.into_iter().flat_map(|(_, entries)| entries).collect())
}

/// Whether `error` means that the node behind `admin` describes no broker's configuration at all.
async fn hides_configs(admin: &Admin, cluster: &ClusterDescription, error: &Error) -> bool {
    if error.code() != Some(ErrorCode::INVALID_REQUEST) {
        return error.is_unsupported() || (error.code().is_some() && !error.is_retriable());
    }

    // A broker that is asked about another one responds with the same code, but does describe itself.
    let tries = cluster.nodes.iter().chain(&cluster.fenced).map(|node| broker_configs(admin, node.id));
    let is_rejected = |error: &Error| error.code() == Some(ErrorCode::INVALID_REQUEST);
    join_all(tries).await.iter().all(|result| result.as_ref().is_err_and(is_rejected))
}

impl Contacts {
    /// Checks that the brokers can reach the controller, and if `tries_peers`, also each other and ZooKeeper.
    async fn check_connections(&mut self, tries_peers: bool) {
        // In KRaft mode every broker forwards to the controller. In ZooKeeper mode the controller is one of
        // the brokers.
        let named: BTreeSet<i32> =
            self.responding.values().filter_map(|contact| contact.cluster.controller).collect();
        let checks = self.responding.iter_mut().map(|(id, contact)| async {
            if tries_peers {
                contact.try_peers().await;
            }
            if contact.is_kraft || named.contains(id) {
                let result = contact.admin.list_reassignments(Some(&[])).await.map(drop);
                contact.controller = Some(match result {
                    // The survey reports these as gaps. They are no sign of a missing controller.
                    Err(error) if is_denied(&error) || error.is_unsupported() => Ok(()),
                    result => result,
                });
            }
        });
        join_all(checks).await;

        let has_controller = self.controller_error().is_none();
        for contact in self.responding.values_mut() {
            contact.broker.has_lost_controller =
                has_controller && contact.is_kraft && !contact.has_controller();
        }
    }

    /// Why no broker has reached the active controller, unless one has.
    pub(super) fn controller_error(&self) -> Option<String> {
        if self.responding.values().any(Contact::has_controller) {
            return None;
        }

        let named = self.responding.values().filter_map(|contact| contact.cluster.controller);
        let errors =
            self.responding.values().filter_map(|contact| contact.controller.as_ref()?.as_ref().err());
        let error = errors.chain(named.filter_map(|id| self.failed.get(&id))).next();
        Some(error.map_or("the cluster has no controller".to_owned(), Error::to_string))
    }

    /// The running reassignments, if the controller lists them.
    pub(super) async fn reassignments(&self) -> BTreeMap<TopicPartition, Reassignment> {
        let Some(contact) = self.responding.values().find(|contact| contact.has_controller()) else {
            return BTreeMap::new();
        };
        contact.admin.list_reassignments(None).await.unwrap_or_default()
    }

    /// The brokers whose metadata should be current.
    pub(super) fn trusted(&self) -> BTreeSet<i32> {
        let is_trusted = |contact: &Contact| contact.has_controller() && !contact.is_cut_off();
        self.responding.iter().filter(|(_, contact)| is_trusted(contact)).map(|(id, _)| *id).collect()
    }

    pub(super) fn give_up(&mut self, id: i32, error: Error) {
        self.responding.remove(&id);
        self.failed.insert(id, error);
    }

    /// The error to report if no broker responds.
    pub(super) fn first_error(&self) -> Error {
        let none = || Error::Missing {
            what: "no broker is in service".to_owned(),
            code: ErrorCode::BROKER_NOT_AVAILABLE,
        };
        self.failed.values().next().cloned().unwrap_or_else(none)
    }
}

impl Contact {
    /// Fails if the address belongs to another broker, because each describes only its own configuration.
    async fn new(admin: Admin, node: &Node) -> Result<Self> {
        let cluster = admin.describe_cluster().await?;
        let connection = admin.client().connection(Target::Any).await?;
        let offers = |api| connection.versions().best(api, 0..=i16::MAX).is_some();
        let is_kraft = offers(ApiKey::DESCRIBE_QUORUM);

        let (mut gaps, mut unreachable_peers) = (BTreeSet::new(), Vec::new());
        // A broker in ZooKeeper mode has no quorum, and shows that by taking requests from its controller.
        let hides_quorum = !is_kraft && !offers(ApiKey::UPDATE_METADATA);
        let mut unsupported = BTreeSet::from_iter(hides_quorum.then_some(Unsupported::Quorum));
        let entries = match broker_configs(&admin, node.id).await {
            Ok(entries) => entries,
            Err(error) if is_denied(&error) => {
                gaps.insert(lacks("DESCRIBE_CONFIGS", "the cluster"));
                Vec::new()
            }
            // The broker has just responded to a request for which it does not read from ZooKeeper.
            Err(error) if !is_kraft && error.is_retriable() => {
                unreachable_peers.push(Peer::ZooKeeper);
                Vec::new()
            }
            Err(error) if hides_configs(&admin, &cluster, &error).await => {
                unsupported.insert(Unsupported::BrokerConfigs);
                Vec::new()
            }
            Err(error) => return Err(error),
        };

        let value = |name: &str| entries.iter().find(|entry| entry.name == name)?.value.as_deref();
        let number = |name: &str| value(name)?.trim().parse().ok();
        let is_override = |entry: &&ConfigEntry| entry.source == DYNAMIC_BROKER_SOURCE;
        let broker = Broker {
            address: Some(node.address()),
            rack: node.rack.clone(),
            min_isr: number(MIN_ISR),
            unreachable_peers,
            overrides: entries.iter().filter(is_override).map(|entry| entry.name.clone()).collect(),
            internal_factors: INTERNAL_TOPICS
                .iter()
                .filter(|(topic, ..)| *topic != SHARE_TOPIC || offers(ApiKey::SHARE_FETCH))
                .filter_map(|(topic, key, _)| Some((*topic, number(key)?)))
                .collect(),
            ..Broker::default()
        };
        let cordoned = value(CORDONED_DIRS).unwrap_or_default().to_owned();
        Ok(Self { admin, broker, is_kraft, gaps, unsupported, cluster, cordoned, controller: None })
    }

    /// Whether it cannot learn of changes to the metadata.
    pub(super) fn is_cut_off(&self) -> bool {
        self.broker.has_lost_controller || self.broker.unreachable_peers.contains(&Peer::ZooKeeper)
    }

    fn has_controller(&self) -> bool {
        matches!(self.controller, Some(Ok(())))
    }

    /// A broker that fails here fails again in [`Self::read`], which reports it.
    async fn try_peers(&mut self) {
        let Ok(response) = self.log_dirs(Depth::Peers.request().with_topics(Some(Vec::new()))).await else {
            return;
        };
        if let Some(peers) = diagnosis::read_unreachable(&response) {
            self.broker.unreachable_peers = peers;
            return;
        }

        // Apache Kafka does not try its peers, but it reads quotas straight from ZooKeeper.
        if !self.is_kraft && !self.is_cut_off() {
            let client = ComponentData::default()
                .with_entity_type("client-id".into())
                .with_match(Some("health".into()));
            let request =
                DescribeClientQuotasRequest::default().with_components(vec![client]).with_strict(true);
            if self.admin.call(Target::Any, &request).await.is_err_and(|error| error.is_retriable()) {
                self.broker.unreachable_peers.push(Peer::ZooKeeper);
            }
        }
    }

    /// Reads the broker's log directories, and returns its metadata.
    pub(super) async fn read(&mut self) -> Result<View> {
        let view = View::new(self.admin.describe_cluster().await?, self.admin.list_topics().await?);
        let response = match self.log_dirs(Depth::Dirs.request()).await {
            Err(error) if error.is_unsupported() => {
                self.unsupported.insert(Unsupported::LogDirs);
                return Ok(view);
            }
            response => response?,
        };
        if ErrorCode(response.error_code) == ErrorCode::CLUSTER_AUTHORIZATION_FAILED {
            self.gaps.insert(lacks("DESCRIBE", "the cluster"));
        }

        let broker = &mut self.broker;
        broker.set_log_dirs(&response);
        for dir in &mut broker.log_dirs {
            dir.is_cordoned = self.cordoned.split(',').any(|name| ["*", &dir.path].contains(&name.trim()));
        }
        broker.is_cordoned = !broker.log_dirs.is_empty() && broker.log_dirs.iter().all(|dir| dir.is_cordoned);
        Ok(view)
    }

    async fn log_dirs(&self, request: DescribeLogDirsRequest) -> Result<DescribeLogDirsResponse> {
        let response = self.admin.client().call_as(Target::Any, |_| request.clone()).await?;
        match ErrorCode(response.body.error_code) {
            ErrorCode::NONE | ErrorCode::CLUSTER_AUTHORIZATION_FAILED => Ok(response.body),
            code => Err(Error::Refused { api: "DescribeLogDirs", node: response.node, code, message: None }),
        }
    }
}
