//! Measures writes, follower reads and replication with a long round trip between three racks.
//!
//! The producer is beside the leader, and a consumer is beside one follower. It reads during all writes of single
//! records, because it is what could make them slower.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};
use std::{io, thread};

use minikafka_tests::cluster::text;
use minikafka_tests::faults::network::Network;
use minikafka_tests::faults::router::{Conditions, Router};
use minikafka_tests::wire::{Wire, batch, produce_request};
use protocol::ErrorCode;
use protocol::messages::FetchRequest;

use super::rack::{self, FOLLOWER};
use crate::frames::{FETCH_VERSION, fetch_request};
use crate::plan::Plan;
use crate::report::median;
use crate::server::{Server, Side};
use crate::topic::Topics;
use crate::turns::{self, Rounds};

/// The round trips of the cells, in ms.
pub const ROUND_TRIPS_MS: [u64; 2] = [20, 100];
/// Apache Kafka's defaults for these limit a connection to about 100 KB for each round trip. With -1, the kernel sizes
/// the buffers, as it always does for minikafka.
const SOCKET_BUFFERS: [&str; 3] =
    ["socket.send.buffer.bytes", "socket.receive.buffer.bytes", "replica.socket.receive.buffer.bytes"];
/// The records that are timed for each median.
const SAMPLES: usize = 9;
const LARGE_RECORD_BYTES: usize = 1_000_000;
const IN_FLIGHT: usize = 5;
/// The backlog is what a cluster replicates in this many seconds of `acks=all` writes, so a slow one does not time out.
const BACKLOG_SECONDS: f64 = 4.0;
/// The longest time until a record arrives.
const RECORD_TIMEOUT: Duration = Duration::from_secs(20);

/// The conditions of a cell.
#[derive(Clone, Copy)]
pub struct Distance {
    /// Between any two racks.
    pub round_trip: Duration,
    /// Whether the nodes leave the size of their socket buffers to the kernel.
    pub has_large_buffers: bool,
}

/// A cluster in its own network.
struct Racks {
    cluster: Server,
    _router: Router,
    network: Network,
}

/// Measures new clusters of all sides. The columns are those of [`crate::section::DISTANCE`]. Needs root.
pub fn run(distance: Distance, plan: &Plan, sides: &[Side]) -> io::Result<Rounds> {
    let mut all: Vec<Racks> = sides.iter().map(|side| start(distance, *side)).collect::<io::Result<_>>()?;

    turns::run(sides.len(), 1, plan.rounds, |side| {
        let Racks { cluster, network, .. } = &mut all[side];
        let in_network = move || {
            network.enter();
            round(distance, plan, cluster)
        };
        thread::scope(|scope| scope.spawn(in_network).join()).expect("a round does not panic")
    })
}

fn start(distance: Distance, side: Side) -> io::Result<Racks> {
    let network = Network::new(3).ok_or_else(|| io::Error::other("`distance` needs root"))?;
    let router = Router::of(&network);
    router.set(Conditions { round_trip: distance.round_trip, ..Conditions::default() });

    let buffers =
        SOCKET_BUFFERS.iter().filter(|_| distance.has_large_buffers).map(|key| (*key, "-1".to_owned()));
    let own = |node| rack::properties(node).into_iter().chain(buffers.clone()).collect();
    Ok(Racks { cluster: Server::cluster_in(&network, side, own), _router: router, network })
}

fn round(distance: Distance, plan: &Plan, cluster: &Server) -> io::Result<Vec<f64>> {
    let mut topics = Topics::of(cluster)?;
    let topic = topics.create(1)?;
    let mut producer = cluster.wire()?;
    let consumer = Wire::connect(&cluster.addresses()[FOLLOWER].to_string())?;

    let (arrived, arrivals) = channel();
    let mut columns = thread::scope(|scope| {
        scope.spawn(|| consume(consumer, &topic, arrived));
        single_records(&mut producer, &topic, distance.round_trip, arrivals)
    })?;

    let rate = megabytes_per_second(&mut producer, &topic, plan.time)?;
    let backlog_records = (rate * 1e6 * BACKLOG_SECONDS) as usize / LARGE_RECORD_BYTES + 1;
    columns.extend([rate, backlog_megabytes_per_second(&mut producer, &topic, backlog_records)?]);

    topics.delete(&topic)?;
    Ok(columns)
}

/// The time of a write in round trips, without and with a pause before it, and the ms until a record is read.
fn single_records(
    producer: &mut Wire,
    topic: &str,
    round_trip: Duration,
    arrivals: Receiver<i64>,
) -> io::Result<Vec<f64>> {
    // Returns the time from the request to its response, or to the arrival of the record at the consumer.
    let mut write = |pause: Duration, waits_for_consumer: bool| {
        thread::sleep(pause);
        let sent = Instant::now();
        let offset = acknowledged(producer.produce(topic, 0, batch(&[[b'x'; 100]]))?)?;
        while waits_for_consumer && arrivals.recv_timeout(RECORD_TIMEOUT).map_err(io::Error::other)? <= offset
        {
        }
        io::Result::Ok(sent.elapsed().as_secs_f64())
    };

    // The first record waits until the followers know the topic.
    write(Duration::ZERO, true)?;

    let mut typical = |pause, waits_for_consumer| {
        (0..SAMPLES).map(|_| write(pause, waits_for_consumer)).collect::<io::Result<Vec<_>>>().map(median)
    };
    let trips = |seconds: f64| seconds / round_trip.as_secs_f64();
    Ok(vec![
        trips(typical(Duration::ZERO, false)?),
        trips(typical(round_trip / 2, false)?),
        typical(round_trip, true)? * 1e3,
    ])
}

/// Reads from the follower, and reports the offset that it has reached, until nobody listens any more.
fn consume(mut wire: Wire, topic: &str, arrived: Sender<i64>) -> io::Result<()> {
    let mut offset = 0;
    while arrived.send(offset).is_ok() {
        let fetch = fetch_request(topic, 0, offset, 1 << 20, 500).with_rack_id(text(&rack::rack(FOLLOWER)));
        let response = wire.call::<FetchRequest>(FETCH_VERSION, &fetch)?;

        // The records are so small that a response has all of them.
        for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
            if partition.records.as_ref().is_some_and(|records| !records.is_empty()) {
                offset = partition.high_watermark;
            }
        }
    }
    Ok(())
}

fn megabytes_per_second(producer: &mut Wire, topic: &str, time: Duration) -> io::Result<f64> {
    let request = produce_request(topic, 0, batch(&[vec![b'x'; LARGE_RECORD_BYTES]]));
    let mut write = || {
        let ids = (0..IN_FLIGHT).map(|_| producer.send(9, &request)).collect::<io::Result<Vec<_>>>()?;
        ids.into_iter().try_for_each(|id| acknowledged(producer.produced(id)?).map(drop))
    };

    // TCP's congestion window grows during the first writes.
    write()?;

    let (began, mut records) = (Instant::now(), 0);
    while records == 0 || began.elapsed() < time {
        write()?;
        records += IN_FLIGHT;
    }
    Ok((records * LARGE_RECORD_BYTES) as f64 / 1e6 / began.elapsed().as_secs_f64())
}

/// The rate at which followers copy records that were written with `acks=1`. A write with `acks=all` waits for all of them.
fn backlog_megabytes_per_second(producer: &mut Wire, topic: &str, records: usize) -> io::Result<f64> {
    let last = produce_request(topic, 0, batch(&[vec![b'x'; LARGE_RECORD_BYTES]]));
    let earlier = last.clone().with_acks(1);

    let began = Instant::now();
    for request in std::iter::repeat_n(&earlier, records - 1).chain([&last]) {
        let id = producer.send(9, request)?;
        acknowledged(producer.produced(id)?)?;
    }
    Ok((records * LARGE_RECORD_BYTES) as f64 / 1e6 / began.elapsed().as_secs_f64())
}

fn acknowledged((error, offset): (ErrorCode, i64)) -> io::Result<i64> {
    if error.is_error() { Err(io::Error::other(format!("Produce: {error:?}"))) } else { Ok(offset) }
}
