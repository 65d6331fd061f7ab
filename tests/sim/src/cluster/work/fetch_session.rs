//! A consumer with an incremental fetch session (KIP-227). It must get whatever a fetch without a session gets.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::fetch_request::FetchTopic;

use super::consumer;
use crate::cluster::client::{Attempt, Client, check};
use crate::cluster::world::{Partition, name};
use crate::invariants::cluster::reading::Reading;

struct Session {
    broker: i32,
    id: i32,
    epoch: i32,
    /// The positions that the broker has been told.
    told: BTreeMap<Partition, i64>,
}

pub(super) async fn run(mut client: Client) {
    let mut positions: BTreeMap<Partition, i64> =
        client.world.partitions.iter().map(|own| (*own, 0)).collect();
    loop {
        let mut session = Session { broker: client.any_broker(), id: 0, epoch: 0, told: BTreeMap::new() };
        while compare(&mut client, &mut session, &mut positions).await.is_ok() {
            // It finishes only after an incremental fetch, so a broker that refuses them all does not pass.
            if !client.world.is_working() && session.epoch > 1 {
                return;
            }
            client.pause().await;
        }
        client.back_off().await;
    }
}

/// Fetches once. A partition that has records before and after that must not be left out of the response.
async fn compare(
    client: &mut Client,
    session: &mut Session,
    positions: &mut BTreeMap<Partition, i64>,
) -> Attempt<()> {
    let (broker, partition) = (session.broker, client.random.pick(&client.world.partitions));
    let offset = positions[&partition];
    let has_records = async |client: &mut Client| {
        let data = consumer::fetch(client, broker, partition, offset).await?;
        Attempt::Ok(data.records.is_some_and(|records| !records.is_empty()))
    };

    let had_records = has_records(client).await?;
    let is_omitted = !fetch(client, session, positions).await?.contains(&partition);
    let is_hidden = had_records && is_omitted && has_records(client).await?;

    // A broker does not wait for a stalled disk, so any one response can lack its partitions.
    let may_have_stalled = client.world.nodes.with_machine(broker, |machine| machine.has_misbehaved_disk());
    assert!(
        !is_hidden || may_have_stalled,
        "a fetch session on broker {broker} leaves out offset {offset} of {}",
        name(partition)
    );
    Ok(())
}

/// Returns the partitions of the response.
async fn fetch(
    client: &mut Client,
    session: &mut Session,
    positions: &mut BTreeMap<Partition, i64>,
) -> Attempt<Vec<Partition>> {
    let (world, broker) = (client.world, session.broker);
    let changed = positions.iter().filter(|(partition, offset)| session.told.get(*partition) != Some(offset));
    let topics = changed.map(|((topic, index), offset)| {
        let positions = vec![consumer::position(*index, *offset)];
        FetchTopic::default().with_topic_id(world.topic_id(topic).unwrap()).with_partitions(positions)
    });
    let request = consumer::request(broker)
        .with_session_id(session.id)
        .with_session_epoch(session.epoch)
        .with_topics(topics.collect());

    let response = client.call(broker, 16, &request).await?;
    check(response.error_code)?;
    (session.id, session.epoch, session.told) = (response.session_id, session.epoch + 1, positions.clone());

    let mut answered = Vec::new();
    for topic in response.responses {
        let own =
            world.plan.topics.iter().find(|own| world.topic_id(own.name) == Some(topic.topic_id)).unwrap();
        for data in topic.partitions {
            let partition = (own.name, data.partition_index);
            let mut reading = Reading::new(name(partition), broker, positions[&partition]);
            if consumer::add_response(&mut reading, data) == Err(ErrorCode::OFFSET_OUT_OF_RANGE) {
                let start =
                    consumer::list_offset(client, broker, partition, consumer::Boundary::LogStart).await?;
                reading.skip_to(start.max(reading.to));
            }
            consumer::check_reading(world, &reading);
            positions.insert(partition, reading.to);
            answered.push(partition);
        }
    }
    Ok(answered)
}
