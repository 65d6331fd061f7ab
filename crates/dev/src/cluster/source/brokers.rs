//! Asks one broker for its log directories and its configuration.

use client::{ConfigEntry, LogDir, ReplicaInDir, TopicPartition};
use dashboard::source::LogDirs;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use protocol::messages::{DescribeConfigsRequest, DescribeLogDirsRequest};

use crate::cluster::Cluster;
use crate::cluster::topics::check_code;
use crate::problem::Problem;

/// The resource type of a broker in DescribeConfigs.
const BROKER: i8 = 4;

pub(super) async fn log_dirs(cluster: &Cluster, broker: i32) -> Result<LogDirs, Problem> {
    let response = cluster.request_at(broker, 4, DescribeLogDirsRequest::default().with_topics(None)).await?;
    check_code(response.error_code, None)?;
    Ok(response.results.iter().map(|dir| (dir.log_dir.to_string(), log_dir(dir))).collect())
}

fn log_dir(dir: &DescribeLogDirsResult) -> Result<LogDir, String> {
    if dir.error_code != 0 {
        return Err(protocol::ErrorCode(dir.error_code).name().to_owned());
    }

    let replicas = dir.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|log| {
            let mut replica = ReplicaInDir::default();
            replica.partition = TopicPartition::new(topic.name.as_str(), log.partition_index);
            replica.size = log.partition_size;
            replica.offset_lag = log.offset_lag;
            replica.is_future = log.is_future_key;
            replica
        })
    });
    Ok({
        let mut described = LogDir::default();
        described.path = dir.log_dir.to_string();
        described.total_bytes = Some(dir.total_bytes).filter(|bytes| *bytes >= 0);
        described.usable_bytes = Some(dir.usable_bytes).filter(|bytes| *bytes >= 0);
        described.replicas = replicas.collect();
        described
    })
}

pub(super) async fn configs(cluster: &Cluster, broker: i32) -> Result<Vec<ConfigEntry>, Problem> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER)
        .with_resource_name(broker.to_string().into())
        .with_configuration_keys(None);
    let request =
        DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true);

    let mut entries = Vec::new();
    for result in cluster.request_at(broker, 4, request).await?.results {
        check_code(result.error_code, result.error_message.as_ref())?;
        entries.extend(result.configs.into_iter().map(entry));
    }
    Ok(entries)
}

pub(super) fn entry(config: DescribeConfigsResourceResult) -> ConfigEntry {
    let synonyms = config.synonyms.into_iter().map(|synonym| {
        (synonym.name.to_string(), synonym.value.map(|value| value.to_string()), synonym.source)
    });
    {
        let mut entry = ConfigEntry::default();
        entry.name = config.name.to_string();
        entry.value = config.value.map(|value| value.to_string());
        entry.source = config.config_source;
        entry.is_read_only = config.read_only;
        entry.is_sensitive = config.is_sensitive;
        entry.synonyms = synonyms.collect();
        entry
    }
}
