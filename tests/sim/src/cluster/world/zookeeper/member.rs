//! The registration of a broker in ZooKeeper, as in `controller::zookeeper::broker`: the znode `/brokers/ids/N`. After an expired session, the
//! broker registers again.

use controller::simulation::zookeeper::{KeeperRequest, ReadResult, Reply, Watch, ZnodeRead};
use metadata::image::Endpoint;
use metadata::zookeeper::znode::BrokerZnode;
use metadata::zookeeper::{Op, OpError};

use super::client::Notice;
use crate::cluster::plan::endpoint;

const RETRY_MS: i64 = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Without a session.
    Away,
    /// Nobody has asked for a registration.
    Idle,
    Creates,
    Looks,
    Deletes,
    Registered,
    /// After a setback, until this time.
    Pauses(i64),
}

/// A broker as a member of the cluster.
#[derive(Debug)]
pub(in crate::cluster) struct Member {
    id: i32,
    session: i64,
    stage: Stage,
    is_wanted: bool,
    /// The epoch of the newest registration; -1 before the first.
    pub(in crate::cluster) epoch: i64,
    question: Option<KeeperRequest>,
}

impl Member {
    pub(in crate::cluster) fn new(id: i32) -> Member {
        Member { id, session: 0, stage: Stage::Away, is_wanted: false, epoch: -1, question: None }
    }

    /// The broker wants to be registered from now on.
    pub(in crate::cluster) fn register(&mut self) {
        self.is_wanted = true;
        if self.stage == Stage::Idle {
            self.create();
        }
    }

    pub(in crate::cluster) fn ask(&mut self) -> Option<KeeperRequest> {
        self.question.take()
    }

    pub(in crate::cluster) fn next_deadline(&self) -> i64 {
        if let Stage::Pauses(until) = self.stage { until } else { i64::MAX }
    }

    pub(in crate::cluster) fn tick(&mut self, now: i64) {
        if self.next_deadline() <= now {
            self.create();
        }
    }

    pub(in crate::cluster) fn hear(&mut self, now: i64, notice: Notice) {
        match notice {
            Notice::Connected(session) if session == self.session && self.epoch >= 0 => {
                // The registration lives on, unless it was not complete.
                self.create();
            }
            Notice::Connected(session) => {
                self.session = session;
                self.stage = Stage::Idle;
                if self.is_wanted {
                    self.create();
                }
            }
            Notice::Disconnected => (self.stage, self.question) = (Stage::Away, None),
            Notice::Answered(None) => self.stage = Stage::Pauses(now + RETRY_MS),
            Notice::Answered(Some(Reply::Read(seen))) => {
                self.found(seen.into_iter().next().unwrap_or_default())
            }
            Notice::Answered(Some(Reply::Written(result))) => self.written(result),
            Notice::Fired(..) => {}
        }
    }

    fn create(&mut self) {
        let own = endpoint(self.id);
        let listener = Endpoint { name: own.name, host: own.host, port: own.port, security_protocol: 0 };
        let znode = BrokerZnode {
            listeners: vec![listener],
            features: Vec::new(),
            rack: None,
            jmx_port: -1,
            timestamp_ms: 0,
        };
        let op = Op::Create { path: BrokerZnode::path(self.id), data: znode.encode() };
        self.stage = Stage::Creates;
        self.question = Some(KeeperRequest::Write(vec![op]));
    }

    fn written(&mut self, result: Result<(), (usize, OpError)>) {
        match (self.stage, result) {
            // The next look finds the epoch.
            (Stage::Creates, _) => {
                self.stage = Stage::Looks;
                let path = BrokerZnode::path(self.id);
                self.question =
                    Some(KeeperRequest::Read(vec![ZnodeRead { path, at_children: false, watch: Watch::No }]));
            }
            (Stage::Deletes, _) => self.create(),
            _ => {}
        }
    }

    /// The znode of another session has the address of this broker. So its process is gone.
    fn found(&mut self, seen: ReadResult) {
        match seen.znode {
            None => self.create(),
            Some(znode) if seen.owner == self.session => {
                self.stage = Stage::Registered;
                self.epoch = znode.czxid;
            }
            Some(znode) => {
                let op = Op::Delete { path: BrokerZnode::path(self.id), version: Some(znode.version) };
                self.stage = Stage::Deletes;
                self.question = Some(KeeperRequest::Write(vec![op]));
            }
        }
    }
}
