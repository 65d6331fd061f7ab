//! Transactions: the coordinator's requests, transactional records and offsets, and what is refused.

use protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest,
    DescribeTransactionsResponse, EndTxnRequest, FindCoordinatorRequest, GroupId, InitProducerIdRequest,
    ListTransactionsRequest, ListTransactionsResponse, ProducerId, TransactionalId, TxnOffsetCommitRequest,
    WriteTxnMarkersRequest,
};

use super::session::{ParitySession, s};
use super::topics::topic_name;

/// The topic has at least one partition. An earlier part of the script has created it.
const TOPIC: &str = "f";

/// A producer with a transactional id.
#[derive(Clone)]
struct Producer {
    id: TransactionalId,
    producer_id: ProducerId,
    epoch: i16,
}

fn init(id: &str) -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(s(id))))
        .with_transaction_timeout_ms(60_000)
}

impl Producer {
    fn unknown(id: &str) -> Producer {
        Producer { id: TransactionalId(s(id)), producer_id: ProducerId(987_654), epoch: 3 }
    }

    fn begun(session: &mut ParitySession, version: i16, id: &str) -> Producer {
        let answer = session.until(version, &init(id), |r| !matches!(r.error_code, 14..=16 | 51));
        Producer { id: TransactionalId(s(id)), producer_id: answer.producer_id, epoch: answer.producer_epoch }
    }

    fn topics(partition: i32) -> Vec<AddPartitionsToTxnTopic> {
        vec![AddPartitionsToTxnTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition])]
    }

    /// The request of a client.
    fn add(&self, partition: i32) -> AddPartitionsToTxnRequest {
        AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.id.clone())
            .with_v3_and_below_producer_id(self.producer_id)
            .with_v3_and_below_producer_epoch(self.epoch)
            .with_v3_and_below_topics(Self::topics(partition))
    }

    /// The request of a broker.
    fn verify(&self, partition: i32, only: bool) -> AddPartitionsToTxnRequest {
        let transaction = AddPartitionsToTxnTransaction::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer_id)
            .with_producer_epoch(self.epoch)
            .with_verify_only(only)
            .with_topics(Self::topics(partition));
        AddPartitionsToTxnRequest::default().with_transactions(vec![transaction])
    }

    fn add_offsets(&self, group: &str) -> AddOffsetsToTxnRequest {
        AddOffsetsToTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer_id)
            .with_producer_epoch(self.epoch)
            .with_group_id(GroupId(s(group)))
    }

    fn commit_offsets(&self, group: &str) -> TxnOffsetCommitRequest {
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(7);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name(TOPIC))
            .with_partitions(vec![partition]);
        TxnOffsetCommitRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer_id)
            .with_producer_epoch(self.epoch)
            .with_group_id(GroupId(s(group)))
            .with_topics(vec![topic])
    }

    fn end(&self, commit: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer_id)
            .with_producer_epoch(self.epoch)
            .with_committed(commit)
    }

    fn with_epoch(&self, epoch: i16) -> Producer {
        Producer { epoch, ..self.clone() }
    }
}

pub(super) fn script(session: &mut ParitySession) {
    let ready = FindCoordinatorRequest::default().with_key(s("tx")).with_key_type(1);
    session.until(3, &ready, |r| r.error_code == 0);
    session.until(4, &init("tx"), |r| r.error_code == 0);
    refused(session);
    for version in 0..=4 {
        life(session, version);
    }
    implicit(session);
    markers(session);
    seen(session);
}

/// Requests for producers that the coordinator does not know, and requests without sense.
fn refused(session: &mut ParitySession) {
    let nobody = Producer::unknown("nobody");
    for version in 0..=5 {
        session.ask(version, "transactional: empty id", &init(""));
        session.ask(
            version,
            "transactional: time-out too long",
            &init("tx").with_transaction_timeout_ms(i32::MAX),
        );
        session.ask(version, "transactional: time-out of 0", &init("tx").with_transaction_timeout_ms(0));
        session.ask(version, "unknown producer", &nobody.end(true));
        if version <= 3 {
            session.ask(version, "unknown producer", &nobody.add(0));
        } else {
            session.ask(version, "unknown producer", &nobody.verify(0, true));
        }
        session.ask(version.min(4), &format!("unknown producer {version}"), &nobody.add_offsets("tg"));
        session.ask(version, "unknown producer", &nobody.commit_offsets("tg"));
    }
    for version in 3..=5 {
        let claims = init("tx").with_producer_id(ProducerId(987_654)).with_producer_epoch(2);
        session.ask(version, "transactional: foreign producer id", &claims);
        session.ask(version, "transactional: epoch without id", &init("tx").with_producer_epoch(2));
        session.ask(
            version,
            "transactional: id without epoch",
            &init("tx").with_producer_id(ProducerId(987_654)),
        );
    }
}

/// Two transactions with the older protocol, and what goes wrong in between.
fn life(session: &mut ParitySession, version: i16) {
    let producer = Producer::begun(session, version, &format!("tx-{version}"));
    let (old, new) = (producer.with_epoch(producer.epoch - 1), producer.with_epoch(producer.epoch + 1));
    session.ask(version, "nothing to end", &producer.end(true));
    for commit in [true, false] {
        let label = |what: &str| format!("{what}, commit {commit}");
        if version <= 3 {
            // The last transaction may need a moment to end.
            session.until(version, &producer.add(0), |r| {
                r.results_by_topic_v3_and_below
                    .iter()
                    .flat_map(|topic| &topic.results_by_partition)
                    .all(|partition| partition.partition_error_code != 51)
            });
            session.ask(version, &label("add again"), &producer.add(0));
            session.ask(version, &label("missing partition"), &producer.add(4_000));
            session.ask(version, &label("old epoch"), &old.add(0));
            session.ask(version, &label("future epoch"), &new.add(0));
        } else {
            let done = |code: i16| code != 51;
            session.until(version, &producer.add_offsets("tg"), |r| done(r.error_code));
            session.ask(version, &label("verify, not there"), &producer.verify(0, true));
            session.ask(version, &label("add for a client"), &producer.verify(0, false));
            session.ask(version, &label("verify"), &producer.verify(0, true));
            session.ask(version, &label("verify with an old epoch"), &old.verify(0, true));
        }
        session.ask(version, &label("offsets"), &producer.add_offsets("tg"));
        session.ask(version, &label("offsets without a group"), &producer.add_offsets(""));
        session.ask(version, &label("offsets"), &producer.commit_offsets("tg"));
        session.ask(version, &label("offsets without a group"), &producer.commit_offsets(""));
        let member =
            producer.commit_offsets("tg").with_generation_id_or_member_epoch(4).with_member_id(s("m"));
        if version >= 3 {
            session.ask(version, &label("offsets of a member"), &member);
        }
        session.ask(version, &label("end with an old epoch"), &old.end(commit));
        session.ask(version, &label("end with a future epoch"), &new.end(commit));
        session.ask(version, &label("end"), &producer.end(commit));
        session.until(version, &producer.end(commit), |r| r.error_code != 51);
        session.ask(version, &label("end again"), &producer.end(commit));
        session.ask(version, &label("end with the other result"), &producer.end(!commit));
    }
}

/// The newer protocol: the epoch rises with each transaction.
fn implicit(session: &mut ParitySession) {
    let mut producer = Producer::begun(session, 5, "tx-5");
    for commit in [true, false] {
        let label = |what: &str| format!("{what}, commit {commit}");
        session.until(4, &producer.verify(0, false), |r| {
            let topics = r.results_by_transaction.iter().flat_map(|t| &t.topic_results);
            topics.flat_map(|topic| &topic.results_by_partition).all(|p| p.partition_error_code != 51)
        });
        session.ask(5, &label("offsets"), &producer.commit_offsets("tg"));
        let Some(ended) = session.ask(5, &label("end"), &producer.end(commit)) else { return };
        session.until(5, &producer.end(commit), |r| r.error_code != 51);
        session.ask(5, &label("end again"), &producer.end(commit));
        session.ask(5, &label("end with the other result"), &producer.end(!commit));
        producer = Producer { producer_id: ended.producer_id, epoch: ended.producer_epoch, ..producer };
    }
    session.ask(5, "nothing to abort", &producer.end(false));
}

/// Markers as the coordinator sends them.
fn markers(session: &mut ParitySession) {
    let marker = |topic: &str, partition, epoch| {
        let marker = WritableTxnMarker {
            producer_id: 77,
            producer_epoch: epoch,
            coordinator_epoch: 1,
            topics: vec![WritableTxnMarkerTopic {
                name: topic.to_owned(),
                partition_indexes: vec![partition],
            }],
            ..WritableTxnMarker::default()
        };
        WriteTxnMarkersRequest { markers: vec![marker] }
    };
    session.ask(1, "no markers", &WriteTxnMarkersRequest::default());
    session.ask(1, "unknown topic", &marker("missing", 0, 1));
    session.ask(1, "unknown partition", &marker(TOPIC, 4_000, 1));
    session.ask(1, "new producer", &marker(TOPIC, 0, 1));
    session.ask(1, "old epoch", &marker(TOPIC, 0, 0));
}

/// What tools see.
fn seen(session: &mut ParitySession) {
    let of = |ids: &[&str]| {
        let ids = ids.iter().map(|id| TransactionalId(s(id))).collect();
        DescribeTransactionsRequest::default().with_transactional_ids(ids)
    };
    let without_times = |r: &mut DescribeTransactionsResponse| {
        r.transaction_states.iter_mut().for_each(|state| state.transaction_start_time_ms = -1);
    };
    session.ask_with(0, "known and unknown", &of(&["tx", "nobody"]), without_times);
    session.ask_with(0, "empty id", &of(&[""]), without_times);
    let open = Producer::begun(session, 4, "tx-open");
    session.ask(3, "open", &open.add(0));
    session.ask_with(0, "open", &of(&["tx-open"]), without_times);
    let by_id = |r: &mut ListTransactionsResponse| {
        r.transaction_states.sort_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
    };
    for version in 0..=2 {
        let all = ListTransactionsRequest::default();
        session.ask_with(version, "all", &all, by_id);
        let states = all.clone().with_state_filters(vec![s("Ongoing"), s("Missing")]);
        session.ask_with(version, "by state", &states, by_id);
        let producers = all.clone().with_producer_id_filters(vec![open.producer_id]);
        session.ask_with(version, "by producer", &producers, by_id);
        if version >= 1 {
            session.ask_with(version, "long ones", &all.clone().with_duration_filter(3_600_000), by_id);
        }
        if version >= 2 {
            let pattern = |text: &str| all.clone().with_transactional_id_pattern(Some(s(text)));
            session.ask_with(version, "by pattern", &pattern("tx-[0-2]"), by_id);
            session.ask_with(version, "by a bad pattern", &pattern("tx-["), by_id);
        }
    }
    session.ask(4, "end", &open.end(false));
}
