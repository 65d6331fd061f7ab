//! The consumers of a group. They commit to the partitions that they own, and they leave, crash and stall.

mod classic;
mod errors;
mod incremental;
mod member;

use std::time::Duration;

use protocol::ErrorCode;
use tokio::time::sleep;

use self::member::Member;
use super::offsets::{self, FENCING_ERRORS, Identity};
use super::producer::Session;
use super::transactions;
use crate::cluster::client::{Attempt, Client, Coordinator};
use crate::cluster::world::{Phase, World};
use crate::feature::Feature;
use crate::invariants::cluster::groups::{GROUP, PartitionId, Tenure, Tick};
use crate::invariants::cluster::offsets::Key;
use crate::situation::Situation;

/// A member's right to commit to a partition, as it was at some moment.
type Claim = (Identity, Tenure);

struct Consumer {
    member: Member,
    /// The transactional id with which it commits, if any, and that producer.
    transactional_id: Option<String>,
    session: Option<Session>,
    last_claim: Option<Claim>,
    /// From before its epoch or member id last changed.
    stale_claim: Option<Claim>,
}

pub(super) async fn run(mut client: Client, number: usize) {
    let world = client.world;
    let is_transactional = world.plan.has(Feature::Transactions) && client.random.one_in(2);
    let transactional_id = is_transactional.then(|| format!("consumer-{number}"));
    let member = Member::new(client, number);
    let mut consumer =
        Consumer { member, transactional_id, session: None, last_claim: None, stale_claim: None };

    while world.phase.get() != Phase::Over {
        let result = consumer.work().await;
        let member = &mut consumer.member;

        // As in Kafka's clients, a rebalance is no reason to look for another coordinator.
        if result
            .is_err_and(|error| error != ErrorCode::REBALANCE_IN_PROGRESS && !FENCING_ERRORS.contains(&error))
        {
            member.client.forget();
        }

        sleep(member.client.random.millis(20..=300)).await;
        let must_restart = world.phase.get() == Phase::Redeployment || member.client.misbehaves(20);
        if must_restart && !restart(member).await {
            return;
        }
    }
}

/// Leaves the group or crashes. Returns false if the consumer stays away.
async fn restart(member: &mut Member) -> bool {
    if member.identity.epoch > 0 && !member.client.misbehaves(2) {
        let result =
            if member.is_classic { classic::leave(member).await } else { incremental::leave(member).await };
        member.note(format_args!("leaves: {result:?}"));
        member.has_late_request |= result.is_err();
    } else {
        member.note("crashes");
    }

    member.client.world.group.borrow_mut().note_exit(member.number);
    sleep(Duration::from_millis(member.client.random.skewed(2_000))).await;
    let returns = member.number == 0 || !member.client.random.one_in(5);
    if returns {
        member.restart();
    }
    returns
}

impl Consumer {
    async fn work(&mut self) -> Attempt<()> {
        let member = &mut self.member;
        if member.is_classic {
            classic::poll(member).await?
        } else {
            incremental::poll(member).await?
        }
        let (client, world) = (&mut member.client, member.world);
        if !world.is_working() {
            return Ok(());
        }

        // A long pause of the application. Afterwards it commits, without knowing whether it is still a member.
        if client.misbehaves(50) {
            sleep(member.session_timeout + client.random.millis(0..=1_000)).await;
        }

        if let Some(claim) =
            self.last_claim.take_if(|(identity, _)| *identity != member.identity && member.identity.epoch > 0)
        {
            self.stale_claim = Some(claim);
        }
        let mut owned = member.tenures.clone();
        owned.retain(|tenure| Some(tenure.partition.0) == world.topic_id(world.plan.topics[0].name));
        let (tenure, repeats_stale_claim) = (client.random.pick_any(&owned), client.misbehaves(4));

        if let Some(tenure) = tenure {
            let claim = self.last_claim.insert((member.identity.clone(), tenure)).clone();
            self.commit(claim).await?;
            self.member.confirm_heartbeat();
        }
        match self.stale_claim.take_if(|_| repeats_stale_claim) {
            Some(claim) => self.commit(claim).await,
            None => Ok(()),
        }
    }

    async fn commit(&mut self, claim: Claim) -> Attempt<()> {
        let (client, key) = (&mut self.member.client, (GROUP.to_owned(), claim.1.partition.1));
        let coordinator = client.coordinator(Coordinator::Group).await?;
        if client.random.one_in(5) {
            offsets::verify(client, &key).await?;
        }

        let result = if self.transactional_id.is_some() && client.misbehaves(2) {
            self.commit_in_transaction(claim, &key).await
        } else {
            let sent = client.world.group.borrow_mut().tick();
            offsets::commit_as(client, &claim.0, &key)
                .await
                .map(|()| check_accepted(client.world, claim, sent))
        };
        if result.is_err_and(|error| FENCING_ERRORS.contains(&error)) {
            self.member.client.observe(Situation::StaleCommitRefused, coordinator);
        }
        result
    }

    /// The coordinator fences a transactional commit by the member's epoch too (KIP-447).
    async fn commit_in_transaction(&mut self, claim: Claim, key: &Key) -> Attempt<()> {
        // The producer's retries may lead to another coordinator than that of the heartbeat.
        self.member.last_heartbeat = None;
        let (client, world) = (&mut self.member.client, self.member.world);
        let mut session = match self.session.take() {
            Some(session) => session,
            None => Session::begin(client, self.transactional_id.as_deref()).await,
        };

        let transaction = transactions::begin(client);
        let (offset, sent) =
            (world.offsets.borrow_mut().send(key, Some(transaction.id)), world.group.borrow_mut().tick());
        let mut result = transactions::try_commit_offset(client, &session, &claim.0, key, offset).await;
        if result.is_ok() {
            check_accepted(world, claim, sent);
            let commits = !client.random.one_in(4);
            result = transactions::end(client, &mut session, transaction, commits).await;
        }

        world.ledger.borrow_mut().abandon_transaction(transaction.id);
        self.session = (result.is_ok() && !transactions::needs_new_epochs(world.plan)).then_some(session);
        result
    }
}

fn check_accepted(world: &World, (identity, tenure): Claim, sent: Tick) {
    let mut group = world.group.borrow_mut();
    if member::has_rising_epochs(world) {
        group.check_fencing(identity.epoch, identity.name(), tenure.partition, sent);
    }
    if world.is_lossless() {
        group.check_exclusive(&tenure, sent);
    }
    group.note_commit(tenure, sent);
}

fn partitions(world: &World, topics: &[&str]) -> Vec<PartitionId> {
    let known = world.topics.borrow();
    let subscribed = topics.iter().filter_map(|topic| known.get(topic)).filter(|_| world.plan.has_members());
    subscribed.flat_map(|(id, count)| (0..*count).map(|index| (*id, index))).collect()
}

/// Whether every consumer is a member, and every partition of the first topic has had a commit.
pub(in crate::cluster) fn has_progressed(world: &World, since: Tick) -> Result<(), String> {
    let (group, partitions) = (world.group.borrow(), partitions(world, &[world.plan.topics[0].name]));
    group.is_stable(since, &partitions)?;

    let idle = partitions.iter().find(|partition| !group.has_commit(since, **partition));
    idle.map_or(Ok(()), |(_, index)| Err(format!("no member of {GROUP} can commit to partition {index}")))
}

/// Whether every subscribed partition has an owner, including those that were created during the run.
pub(in crate::cluster) fn is_stable(world: &World, since: Tick) -> Result<(), String> {
    world.group.borrow().is_stable(since, &partitions(world, &member::subscription(world.plan)))
}
