//! The Jobs of the Helm chart: `container provision` and `container check-drained`.
//!
//! Both read client properties with config providers, so that no password is in the file or on a command
//! line.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use client::{Admin, Client, Config};
use operations::plan::Goal;
use operations::{Output, Pace, move_replicas};
use settings::providers;
use transfer::apply::set_password;
use transfer::topics::{Topic, create_missing};

use super::{ContainerError, files};

/// How long the brokers may take to start, which includes pulling images and attaching volumes.
const START_TIMEOUT: Duration = Duration::from_secs(600);

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// Creates the missing topics, and makes the SCRAM users match the files in `users`. With a `pace`, it then
/// balances the cluster.
pub fn provision(
    file: &Path,
    brokers: usize,
    topics: Option<&Path>,
    users: Option<&Path>,
    pace: Option<Pace>,
) -> Result<(), ContainerError> {
    let topics =
        topics.map(|path| read_topics(path).map_err(|e| ContainerError::file(path, &e))).transpose()?;
    let users = users.map(|path| read_users(path).map_err(|e| ContainerError::file(path, &e))).transpose()?;
    with_admin(file, async |admin| {
        wait_for_brokers(admin, brokers).await?;
        if let Some(users) = users {
            set_users(admin, &users).await?;
        }
        for (name, created) in create_missing(admin, topics.iter().flatten()).await? {
            if created.map_err(|error| format!("Cannot create topic {name}: {error}"))? {
                println!("Created topic {name}.");
            }
        }

        if let Some(pace) = pace {
            // Removed brokers may still be shutting down, and returning ones may still be cordoned from their
            // drain.
            let is_shrinking = admin.describe_cluster().await?.nodes.len() > brokers;
            let drained = if is_shrinking {
                removed_brokers(admin, i32::try_from(brokers)?).await?
            } else {
                BTreeSet::new()
            };
            let goal = Goal { drained, uncordons: !is_shrinking, ..goal_on_volumes() };
            move_replicas(admin, &goal, pace, &mut Output::default()).await?;
        }
        Ok(())
    })
}

/// Fails if a broker whose id is `brokers` or higher has a replica. With a `pace`, it drains those brokers
/// first.
pub fn check_drained(file: &Path, brokers: i32, pace: Option<Pace>) -> Result<(), ContainerError> {
    with_admin(file, async |admin| {
        if let Some(pace) = pace {
            let goal = Goal { drained: removed_brokers(admin, brokers).await?, ..goal_on_volumes() };
            move_replicas(admin, &goal, pace, &mut Output::default()).await?;
        }

        let mut topics = admin.list_topics().await?;
        topics.retain(|topic| topic.partitions.iter().flat_map(|p| &p.replicas).any(|id| *id >= brokers));
        let mut names: BTreeSet<String> = topics.into_iter().map(|topic| topic.name).collect();
        // ACLs can hide topics from that list. This request shows all of them, or fails.
        for node in admin.describe_cluster().await?.nodes.iter().filter(|node| node.id >= brokers) {
            for (_, dir) in admin.describe_log_dirs(node.id).await?.all()? {
                names.extend(dir.replicas.iter().map(|replica| replica.partition.topic.clone()));
            }
        }
        if names.is_empty() {
            return Ok(());
        }
        let names = Vec::from_iter(names).join(", ");
        let remedy = "Move them with `minikafka cluster drain` before you scale down, or set moveData=true";
        Err(format!("Brokers with id {brokers} or higher still have replicas of {names}. {remedy}").into())
    })
}

/// Each pod has its own volume. New ones all report the same numbers, and would be taken for one disk.
fn goal_on_volumes() -> Goal {
    Goal { has_separate_disks: true, ..Goal::default() }
}

async fn removed_brokers(admin: &Admin, remaining: i32) -> Outcome<BTreeSet<i32>> {
    Ok(operations::survey(admin).await?.brokers.into_keys().filter(|id| *id >= remaining).collect())
}

fn with_admin(file: &Path, job: impl AsyncFnOnce(&Admin) -> Outcome) -> Result<(), ContainerError> {
    let mut properties = files::read(file)?;
    providers::resolve(&mut properties).map_err(|e| ContainerError::file(file, &e))?;
    let mut config = Config::default();
    for (key, value) in &properties {
        config.set(key, value).map_err(|e| ContainerError::file(file, &e))?;
    }
    let outcome = net::tasks::block_on(async { Box::pin(job(&Client::new(config)?.admin())).await })?;
    outcome.map_err(|error| ContainerError::Rejected(error.to_string()))
}

fn read_topics(file: &Path) -> Outcome<Vec<Topic>> {
    Ok(serde_json::from_slice(&fs::read(file)?)?)
}

/// Reads a mounted Secret, in which the names that start with `..` belong to Kubernetes.
fn read_users(directory: &Path) -> Outcome<BTreeMap<String, String>> {
    let mut users = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name.starts_with("..") {
            continue;
        }
        let password = text::read(directory.join(&name)).map_err(|e| format!("{name}: {e}"))?;
        if password.is_empty() || password.ends_with(['\n', '\r']) {
            return Err(format!("the password of {name} is empty or ends with a line break").into());
        }
        users.insert(name, password);
    }
    // A missing mount must not delete everybody.
    if users.is_empty() { Err("the directory has no users".into()) } else { Ok(users) }
}

/// Waits for all brokers, because new partitions are spread only over those that are running.
async fn wait_for_brokers(admin: &Admin, brokers: usize) -> Outcome {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let state = match admin.describe_cluster().await {
            Ok(cluster) if cluster.nodes.len() >= brokers => return Ok(()),
            Ok(cluster) => format!("{} of {brokers} brokers are running", cluster.nodes.len()),
            Err(error @ client::Error::Authentication { .. }) => return Err(error.into()),
            Err(error) => error.to_string(),
        };
        if Instant::now() >= deadline {
            return Err(state.into());
        }
        println!("Waiting for the cluster: {state}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn set_users(admin: &Admin, users: &BTreeMap<String, String>) -> Outcome {
    for (name, password) in users {
        set_password(admin, name, password, &[]).await?;
        println!("Set the password of user {name}.");
    }
    for (name, credentials) in admin.describe_scram_credentials(None).await? {
        if !users.contains_key(&name) {
            for credential in credentials? {
                admin.delete_scram_credential(&name, credential.mechanism).await?;
            }
            println!("Deleted user {name}.");
        }
    }
    Ok(())
}
