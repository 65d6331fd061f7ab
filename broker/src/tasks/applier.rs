//! Follows the metadata. Each committed change first updates the
//! replicas and the coordinators. Then the API handlers see it.

use std::sync::Arc;

use coordinator::{Coordinator, Shard};
use metadata::config::{Effect, Layers, Overrides};
use metadata::delta::MetadataDelta;
use metadata::image::{ConfigResource, MetadataImage, resource_type};
use metadata::quotas::connection_rates;
use protocol::features::TRANSACTION_VERSION;

use crate::blocking::blocking;
use crate::context::Context;
use crate::limits::connections;
use crate::metadata_cache::{GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use crate::replica::manager::LeadershipChange;
use crate::replica::partition::Partition;

/// Applies one change on another thread. If that thread hangs in a log directory, it is abandoned
/// when the directory is held back or given up. Another thread then starts again without the directory.
pub(crate) async fn apply_aside(ctx: &Arc<Context>, delta: &Arc<MetadataDelta>) {
    loop {
        let hangs = ctx.replicas.applier_hangs();
        let (thread_ctx, thread_delta) = (ctx.clone(), delta.clone());
        tokio::select! {
            () = blocking(move || apply(&thread_ctx, &thread_delta)) => return,
            () = hangs => tracing::warn!("reapplying metadata without the unresponsive log directory"),
        }
    }
}

/// The whole applied metadata as one change.
pub(crate) fn all(ctx: &Context) -> Arc<MetadataDelta> {
    let image = MetadataImage::clone(&ctx.metadata.image());
    let mut delta = MetadataDelta::between(MetadataImage::empty(), image);
    if let Some(zk_metadata) = &ctx.zk_metadata {
        delta.set_local_changes(zk_metadata.roles());
    }
    Arc::new(delta)
}

/// Applies one change. This blocks on file operations.
pub(crate) fn apply(ctx: &Context, delta: &MetadataDelta) {
    let attempt = ctx.replicas.begin_turn();
    let image = Arc::new(delta.after().clone());
    ctx.metadata.announce(image.clone());
    ctx.groups.metadata_coming(image.clone());
    report_invalid_cleanup(ctx, delta);
    let is_broker = |r: &ConfigResource| r.kind == resource_type::BROKER;
    if delta.changes.configs.iter().any(is_broker) {
        ctx.settings.store(Arc::new(ctx.settings_source.broker(&image)));
        follow_settings(ctx);
        log_ineffective_properties(ctx, delta);
        let (names, exempt) = (ctx.config.listener_names(), Some(&*ctx.config.inter_broker_listener));
        let quotas = ctx.settings_source.with_layers(&image, |layers| {
            connections::connection_quotas(layers, &names, exempt, ctx.config.capacity)
        });
        ctx.bounds.quotas.set(quotas);
    }
    // The node itself looks after those of controllers: they are needed before a broker runs, and without one.
    for stores in ctx.config.stores.iter().filter(|stores| !stores.is_of_controllers) {
        stores.follow(ctx.config.node_id, &ctx.config.properties, delta);
    }
    if delta.changes.quotas {
        ctx.client_quotas.set(&image);
        ctx.bounds.quotas.limit_addresses(connection_rates(&image.quotas));
    }
    let partitions = |topic| coordinator_partitions(delta, topic);
    if let Some(count) = partitions(GROUP_METADATA_TOPIC) {
        ctx.groups.set_partitions(count);
    }
    if let Some(count) = partitions(TRANSACTION_STATE_TOPIC) {
        ctx.transactions.set_partitions(count);
    }
    if let Some(count) = partitions(SHARE_STATE_TOPIC) {
        ctx.share_states.set_partitions(count);
    }
    ctx.transactions.set_version(image.features.level(TRANSACTION_VERSION));
    let changes = ctx.replicas.apply(delta, &attempt);
    if attempt.is_over() {
        return;
    }
    for change in &changes {
        update_coordinator(ctx, change);
    }
    let lost = changes.iter().filter(|change| !change.leads);
    ctx.shares.resign(&lost.map(|lost| (lost.partition.topic_id, lost.partition.name.partition)).collect());
    ctx.metadata.publish(image);
    ctx.groups.metadata_changed(delta);
    crate::hooks::changes::tell();
    if delta.adds_or_removes_partitions() {
        ctx.lifecycle.tell_applied();
    }
    if !delta.changes.brokers.is_empty() {
        ctx.lifecycle.report_fencing(delta);
        // A fenced broker may not join an ISR. If it lacks records, writes no longer wait for it.
        ctx.replicas.active().iter().for_each(|partition| partition.commit());
    }
    for change in changes.iter().filter(|change| change.is_deleted) {
        change.partition.complete_delayed_requests();
    }
    if !delta.changes.topics_deleted.is_empty() {
        ctx.groups.topics_deleted(delta);
        ctx.share_states.topics_deleted(delta);
    }
}

/// Passes the settings on to the parts that keep a copy.
pub(crate) fn follow_settings(ctx: &Context) {
    let settings = ctx.settings.load();
    ctx.groups.set_assignment_intervals([
        settings.group_consumer_assignment_interval_ms,
        settings.group_share_assignment_interval_ms,
        settings.group_streams_assignment_interval_ms,
    ]);
    if ctx.replicas.cordon(&settings.cordoned_log_dirs) {
        ctx.lifecycle.tell_applied();
    }
}

/// Logs the stored values that suspend retention and compaction. The metadata source has logged its own gaps.
fn report_invalid_cleanup(ctx: &Context, delta: &MetadataDelta) {
    let image = delta.after();
    for resource in delta.changes.configs.iter().filter(|resource| !image.gaps.configs.contains(*resource)) {
        if let Err(error) = ctx.settings_source.validate_cleanup(image, resource) {
            tracing::error!(
                resource = resource.name,
                error = error.to_string(),
                "A stored configuration is invalid. Its logs get no retention and no compaction until it is corrected"
            );
        }
    }
}

/// Automation sets keys that have no meaning here, and must not fail. But nobody should believe that they act.
fn log_ineffective_properties(ctx: &Context, delta: &MetadataDelta) {
    let layers = Layers::of(&ctx.config.properties);
    for resource in [ConfigResource::broker(ctx.config.node_id), ConfigResource::cluster_default()] {
        let before = delta.before().configs.of(&resource);
        delta.after().configs.of(&resource).each(&mut |name, value| {
            if let Some(Effect::Idle(why)) = layers.definition(name).map(|key| key.effect)
                && Overrides::get(&before, name) != Some(value)
            {
                tracing::info!("The dynamic setting {name} is stored, but has no effect here: {why}");
            }
        });
    }
}

/// The leader of a partition has recovered, and begins to lead. If the partition has groups, they are loaded now.
pub(crate) fn recovered_leader(ctx: &Context, partition: &Arc<Partition>) {
    update_coordinator(ctx, &LeadershipChange { partition: partition.clone(), leads: true, is_deleted: false });
}

/// The leader of a coordinator's partition is the coordinator of what this partition has.
fn update_coordinator(ctx: &Context, change: &LeadershipChange) {
    if &*change.partition.name.topic == GROUP_METADATA_TOPIC {
        load_or_resign(ctx, &ctx.groups, change);
    } else if &*change.partition.name.topic == TRANSACTION_STATE_TOPIC {
        load_or_resign(ctx, &ctx.transactions, change);
    } else if &*change.partition.name.topic == SHARE_STATE_TOPIC {
        load_or_resign(ctx, &ctx.share_states, change);
    }
}

/// Starts the load of a coordinator's partition, or resigns as its coordinator.
fn load_or_resign<S: Shard>(ctx: &Context, coordinator: &Arc<Coordinator<S>>, change: &LeadershipChange) {
    let partition = &change.partition;
    let index = partition.name.partition;
    let Ok((epoch, is_elected)) = partition.enter().map(|state| (state.leader_epoch, state.is_elected()))
    else {
        // The partition hangs in a log directory that has failed.
        coordinator.resign(index, None);
        return;
    };
    if !change.leads {
        // The partition is deleted or has another leader. After a deletion, a new topic of the same name may
        // start at epoch 0. A leader that must first recover may still begin to lead in this same epoch.
        let last_epoch = if is_elected { epoch - 1 } else { epoch };
        let epoch_may_restart = change.is_deleted || epoch < 0;
        coordinator.resign(index, (!epoch_may_restart).then_some(last_epoch));
        return;
    }
    let weak_coordinator = Arc::downgrade(coordinator);
    partition.on_commit(move |high_watermark| {
        if let Some(coordinator) = weak_coordinator.upgrade() {
            coordinator.on_high_watermark(index, high_watermark);
        }
    });
    if let Some(load) = coordinator.begin_load(index, epoch) {
        ctx.loader.load(partition, coordinator.clone(), load);
    }
}

/// The number of partitions of a coordinator's topic. Our controller refuses to add any, but Apache Kafka's does not, and a
/// tool can write them to ZooKeeper.
fn coordinator_partitions(delta: &MetadataDelta, name: &str) -> Option<i32> {
    let topic = delta.after().topics.by_name(name)?;
    let (before, now) = (
        delta.before().topics.by_id(topic.id).map_or(0, |topic| topic.partitions.len()),
        topic.partitions.len(),
    );
    if (1..now).contains(&before) {
        tracing::error!(
            "{name} has grown from {before} to {now} partitions. Most groups or transactional ids now belong to another \
             partition, which does not have their state"
        );
    }
    Some(i32::try_from(now).unwrap_or(i32::MAX))
}
