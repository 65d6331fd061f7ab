//! Delay, loss, refusals and outages that are all shorter than the timeouts, and the check that the cluster stays steady.
//!
//! A needless failover loses no record that was written with `acks=all`, so no other check notices it.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use super::network::{Direction, set_links};
use crate::cluster::client::{Client, views};
use crate::cluster::nodes::label;
use crate::cluster::work::members;
use crate::cluster::world::{World, eventually};
use crate::cluster::{health, history};
use crate::os;
use crate::random::Random;
use crate::situation::Situation;

/// Long enough for the members of a group to complete a rebalance, and for a wrong suspicion to reach the metadata.
const SETTLING_TIME: Duration = Duration::from_secs(4);

/// What must not change.
struct Steady {
    /// The leader and the leader epoch of each partition.
    leaders: BTreeMap<String, (i32, i32)>,
    isr_changes: u64,
    assignments: u64,
}

pub(super) async fn run(world: &'static World, random: &mut Random) {
    await_stable_group(world).await;
    let before = observe(world).await;

    let nodes = world.plan.nodes();
    let link = os::SlowLink {
        machines: nodes.iter().map(|id| world.nodes.machine(*id)).collect(),
        delay: Duration::from_millis(random.pick(&[0, 10, 50, 100])),
        loss_percent: random.pick(&[0, 1, 5]),
    };
    history::note(format_args!("delays packets by {:?}, and loses {} %", link.delay, link.loss_percent));
    os::set_slow_link(Some(link));

    for _ in 0..random.within(1..=2) {
        sleep(random.millis(0..=2_000)).await;
        let (id, direction) = (random.pick(&nodes), random.pick(&Direction::ALL));
        let duration = random.millis(500..=3_000);
        if random.one_in(2) {
            history::note(format_args!("cuts the links of {} for {duration:?} ({direction:?})", label(id)));
            set_links(world, id, &nodes, direction, false);
            sleep(duration).await;
            set_links(world, id, &nodes, direction, true);
        } else {
            history::note(format_args!(
                "resets and refuses the connections of {} for {duration:?}",
                label(id)
            ));
            let others = nodes.iter().map(|id| world.nodes.machine(*id)).collect();
            os::set_rejected(Some((world.nodes.machine(id), others)));
            sleep(duration).await;
            os::set_rejected(None);
        }

        // Outages that follow each other closely add up to a long one.
        sleep(SETTLING_TIME).await;
    }
    os::set_slow_link(None);

    let after = observe(world).await;
    for (partition, was) in &before.leaders {
        let is = after.leaders[partition];
        assert!(
            is == *was,
            "on a slow network, the leader and epoch of {partition} went from {was:?} to {is:?}"
        );
    }
    assert!(after.isr_changes == before.isr_changes, "on a slow network, an ISR has changed");
    assert!(after.assignments == before.assignments, "on a slow network, the group has rebalanced");
}

async fn await_stable_group(world: &'static World) {
    sleep(Duration::from_millis(world.plan.work.delay_ms)).await;
    if !world.plan.has_members() {
        return;
    }

    eventually(async || {
        let since = world.group.borrow_mut().tick();
        let assignments = world.group.borrow().assignments();
        sleep(SETTLING_TIME / 2).await;
        members::is_stable(world, since)?;
        let is_settled = world.group.borrow().assignments() == assignments;
        if is_settled { Ok(()) } else { Err("the group keeps rebalancing".to_owned()) }
    })
    .await;
}

/// A replica that has left an ISR shows as a request to add it again, because this waits until it is back.
async fn observe(world: &'static World) -> Steady {
    health::await_recovery(world).await;

    let mut client = Client::new(world);
    let broker = world.plan.brokers[0];
    let metadata =
        eventually(async || client.metadata_of(broker).await.map_err(|error| format!("{error:?}"))).await;
    Steady {
        leaders: views(&metadata).map(|view| (view.partition, (view.leader, view.leader_epoch))).collect(),
        isr_changes: os::occurrences(Situation::IsrChange),
        assignments: world.group.borrow().assignments(),
    }
}
