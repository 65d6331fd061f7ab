//! The metadata applier. It applies each committed metadata change to the replicas and the coordinators, and
//! then publishes the new image to the API handlers.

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

/// Applies one metadata change on a blocking thread. If that thread hangs on a log directory, it is abandoned
/// once the hang is detected or the directory goes offline. A new thread then applies the same change, and
/// skips that directory.
pub(crate) async fn apply_on_blocking_thread(ctx: &Arc<Context>, delta: &Arc<MetadataDelta>) {
    loop {
        let hangs = ctx.replicas.applier_hangs();
        let (thread_ctx, thread_delta) = (ctx.clone(), delta.clone());
        tokio::select! {
            () = blocking(move || apply(&thread_ctx, &thread_delta)) => return,
            () = hangs => tracing::warn!("reapplying metadata without the unresponsive log directory"),
        }
    }
}

/// Returns the current image as a delta from the empty image. Applying it retries the replica changes that
/// have failed or were postponed.
pub(crate) fn full_delta(ctx: &Context) -> Arc<MetadataDelta> {
    let image = MetadataImage::clone(&ctx.metadata.image());
    let mut delta = MetadataDelta::between(MetadataImage::empty(), image);

    // In ZooKeeper mode, the roles of the replicas come from control requests instead of the image.
    if let Some(zk_metadata) = &ctx.zk_metadata {
        delta.set_local_changes(zk_metadata.roles());
    }
    Arc::new(delta)
}

/// Applies one metadata change, and publishes the new image. This blocks on file operations.
pub(crate) fn apply(ctx: &Context, delta: &MetadataDelta) {
    // An earlier thread may still be hung in this function. Revoke its permission to apply metadata, so that
    // it stops if it ever resumes.
    let attempt = ctx.replicas.begin_attempt();

    // The image is published only at the end, but the replicas and coordinators need it before that. For
    // example, a group shard that is loaded below checks its offsets against the topics in this image.
    let image = Arc::new(delta.after().clone());
    ctx.metadata.announce(image.clone());
    ctx.groups.metadata_coming(image.clone());

    // Apply changes to the dynamic broker configuration, including the connection limits.
    report_invalid_cleanup(ctx, delta);
    let is_broker = |r: &ConfigResource| r.kind == resource_type::BROKER;
    if delta.changes.configs.iter().any(is_broker) {
        ctx.settings.store(Arc::new(ctx.settings_source.broker(&image)));
        propagate_settings(ctx);
        log_ineffective_properties(ctx, delta);
        let (names, exempt) = (ctx.config.listener_names(), Some(&*ctx.config.inter_broker_listener));
        let quotas = ctx.settings_source.with_layers(&image, |layers| {
            connections::connection_quotas(layers, &names, exempt, ctx.config.capacity)
        });
        ctx.bounds.quotas.set(quotas);
    }

    // Reload the keystores, except those of the controller listeners. The `node` crate reloads those, because
    // they are needed before the broker starts, and on nodes without a broker.
    for stores in ctx.config.stores.iter().filter(|stores| !stores.is_controller_listener) {
        stores.follow(ctx.config.node_id, &ctx.config.properties, delta);
    }

    if delta.changes.quotas {
        ctx.client_quotas.set(&image);
        ctx.bounds.quotas.limit_addresses(connection_rates(&image.quotas));
    }

    // A coordinator maps each key to a partition of its internal topic, so it needs the partition count.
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

    // Create and delete replicas, and change their roles. Stop if a disk hung and another thread has taken
    // over, because that thread applies the whole change again.
    let changes = ctx.replicas.apply(delta, &attempt);
    if attempt.is_superseded() {
        return;
    }

    // Load or unload the coordinator shards whose partitions changed leader. Also unload the share group
    // state of the partitions that this broker has stopped leading.
    for change in &changes {
        update_coordinator(ctx, change);
    }
    let lost = changes.iter().filter(|change| !change.leads);
    ctx.shares.resign(&lost.map(|lost| (lost.partition.topic_id, lost.partition.name.partition)).collect());

    // Publish only now, so that no handler sees this broker as a leader before its replica is ready.
    ctx.metadata.publish(image);
    ctx.groups.metadata_changed(delta);
    crate::dev_hooks::changes::notify();

    // Send the next heartbeat early, because clients wait until every broker knows about a new topic.
    if delta.adds_or_removes_partitions() {
        ctx.lifecycle.notify_applied();
    }

    if !delta.changes.brokers.is_empty() {
        ctx.lifecycle.report_fencing(delta);
        // A follower that is about to join the ISR holds back the high watermark, but only while its broker
        // is not fenced. This change may have fenced such a broker, so try to advance the high watermarks.
        ctx.replicas.active().iter().for_each(|partition| partition.commit());
    }

    // Complete the delayed requests of deleted replicas, now that the published image shows the deletion.
    // Then let the coordinators drop their state for the deleted topics.
    for change in changes.iter().filter(|change| change.is_deleted) {
        change.partition.complete_delayed_requests();
    }
    if !delta.changes.topics_deleted.is_empty() {
        ctx.groups.topics_deleted(delta);
        ctx.share_states.topics_deleted(delta);
    }
}

/// Passes the current settings to the components that keep their own copy.
pub(crate) fn propagate_settings(ctx: &Context) {
    let settings = ctx.settings.load();
    ctx.groups.set_assignment_intervals([
        settings.group_consumer_assignment_interval_ms,
        settings.group_share_assignment_interval_ms,
        settings.group_streams_assignment_interval_ms,
    ]);

    // The controller learns of cordoned directories from heartbeats, so send one early.
    if ctx.replicas.cordon(&settings.cordoned_log_dirs) {
        ctx.lifecycle.notify_applied();
    }
}

/// Logs an error for each changed configuration that is invalid. The logs that use such a configuration get
/// no retention and no compaction until it is corrected. Skips missing or unreadable configurations (`gaps`),
/// which the metadata source has already logged.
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

/// Logs each changed dynamic property that has no effect in minikafka. Such properties are accepted so that
/// automation does not fail, but operators should know that they are ignored.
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

/// Called when a leader has completed its recovery and starts serving. If the partition belongs to a
/// coordinator's internal topic, loads the coordinator's state.
pub(crate) fn on_leader_recovered(ctx: &Context, partition: &Arc<Partition>) {
    update_coordinator(
        ctx,
        &LeadershipChange { partition: partition.clone(), leads: true, is_deleted: false },
    );
}

/// Updates the coordinator if the partition belongs to its internal topic. The leader of such a partition is
/// the coordinator for the groups or transactions stored in it.
fn update_coordinator(ctx: &Context, change: &LeadershipChange) {
    if &*change.partition.name.topic == GROUP_METADATA_TOPIC {
        load_or_resign(ctx, &ctx.groups, change);
    } else if &*change.partition.name.topic == TRANSACTION_STATE_TOPIC {
        load_or_resign(ctx, &ctx.transactions, change);
    } else if &*change.partition.name.topic == SHARE_STATE_TOPIC {
        load_or_resign(ctx, &ctx.share_states, change);
    }
}

/// Starts loading a coordinator's shard if this broker now leads the partition. Otherwise unloads the shard.
fn load_or_resign<S: Shard>(ctx: &Context, coordinator: &Arc<Coordinator<S>>, change: &LeadershipChange) {
    let partition = &change.partition;
    let index = partition.name.partition;
    let Ok((epoch, is_elected)) =
        partition.lock_unless_offline().map(|state| (state.leader_epoch, state.is_elected()))
    else {
        // The partition cannot be locked, because its log directory has hung and gone offline.
        coordinator.resign(index, None);
        return;
    };

    if !change.leads {
        // There are three cases:
        // - Another broker leads the partition. Resign with the current epoch.
        // - This broker was elected, but must recover the partition first. It will then load the shard in the
        //   current epoch. Resign with the previous epoch, so that this load is not rejected as stale.
        // - The partition was deleted. Pass no epoch, because a new topic with the same name may start at 0.
        let last_epoch = if is_elected { epoch - 1 } else { epoch };
        let epoch_may_restart = change.is_deleted || epoch < 0;
        coordinator.resign(index, (!epoch_may_restart).then_some(last_epoch));
        return;
    }

    // Notify the coordinator whenever the high watermark advances, because it responds to a request only once
    // the request's records are committed.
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

/// Returns the partition count of a coordinator's topic, and logs an error if it has grown. minikafka's
/// controller rejects adding partitions to these topics, but Apache Kafka's controller allows it, and a tool
/// can add partitions directly in ZooKeeper.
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
