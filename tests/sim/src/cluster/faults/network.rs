//! Faults that delay messages or upset timeouts.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::history;
use crate::cluster::nodes::label;
use crate::cluster::plan::MAX_CLOCK_ERROR_MS;
use crate::cluster::world::World;
use crate::os;
use crate::random::Random;

pub(super) async fn freeze(world: &World, random: &mut Random, id: i32) {
    let Some(process) = world.nodes.process(id) else { return };
    history::note(format_args!("freezes {}", label(id)));
    os::set_frozen(process, true);

    sleep(random.millis(100..=4_000)).await;
    history::note(format_args!("thaws {}", label(id)));
    os::set_frozen(process, false);
}

/// Which packets of a node are held back.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::cluster) enum Direction {
    Outgoing,
    Incoming,
    Both,
}

impl Direction {
    pub(super) const ALL: [Self; 3] = [Self::Outgoing, Self::Incoming, Self::Both];
}

/// Separates one node from some others, in one direction or in both. Clients still reach every node.
pub(super) async fn partition(world: &World, random: &mut Random, id: i32) {
    let mut others = world.plan.nodes();
    others.retain(|other| *other != id);
    random.shuffle(&mut others);
    others.truncate(random.pick(&[1, 2, usize::MAX, usize::MAX]));

    let direction = random.pick(&Direction::ALL);
    history::note(format_args!("cuts the links between {} and {others:?} ({direction:?})", label(id)));
    set_links(world, id, &others, direction, false);

    sleep(random.millis(200..=4_500)).await;
    history::note(format_args!("repairs the links of {}", label(id)));
    set_links(world, id, &others, direction, true);
}

pub(in crate::cluster) fn set_links(
    world: &World,
    id: i32,
    others: &[i32],
    direction: Direction,
    is_up: bool,
) {
    let nodes = world.plan.nodes();
    if is_up {
        others.iter().chain([&id]).for_each(|node| world.nodes.node(*node).isolated_since = None);
    } else if nodes.iter().all(|node| *node == id || others.contains(node)) {
        world.nodes.node(id).isolated_since.get_or_insert_with(Instant::now);
    }

    for other in others.iter().filter(|other| **other != id) {
        let (own, other) = (world.nodes.machine(id), world.nodes.machine(*other));
        if direction != Direction::Incoming {
            os::set_link(own, other, is_up);
        }
        if direction != Direction::Outgoing {
            os::set_link(other, own, is_up);
        }
    }
}

pub(super) fn reset_connections(world: &World, id: i32) {
    history::note(format_args!("resets connections of {}", label(id)));
    os::reset_connections(world.nodes.machine(id));
}

/// Lasts until the requests on those connections have timed out.
pub(super) async fn silence_connections(world: &World, id: i32) {
    history::note(format_args!("silences connections of {}", label(id)));
    os::silence_connections(world.nodes.machine(id));
    sleep(Duration::from_secs(3)).await;
}

/// Affects about half of the APIs, so that the others can overtake their requests.
pub(super) async fn make_flaky(random: &mut Random) {
    let api_keys: Vec<i16> = (-1..=75).filter(|_| random.one_in(2)).collect();
    let duration = random.millis(1_000..=4_000);
    history::note(format_args!("delays and loses single messages for {duration:?}"));
    os::set_flaky(&api_keys, duration);
    sleep(duration).await;
}

pub(super) fn idle_clients(world: &World, random: &mut Random) {
    let duration = random.millis(1_000..=5_000);
    history::note(format_args!("lets the clients be idle for {duration:?}"));
    world.idle_until.set(Instant::now() + duration);
}

pub(super) fn set_clock(world: &World, random: &mut Random, id: i32) {
    let error_ms = random.within(0..=2 * MAX_CLOCK_ERROR_MS).cast_signed() - MAX_CLOCK_ERROR_MS.cast_signed();
    history::note(format_args!("sets the clock of {} off by {error_ms} ms", label(id)));
    world.nodes.with_machine(id, |machine| machine.clock_error_ms = error_ms);
}
