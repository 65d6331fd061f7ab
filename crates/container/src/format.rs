//! Decides how a container's new log directories are formatted.
//!
//! The cluster id on disk takes precedence over variables, except `CLUSTER_ID`: if that differs, the wrong
//! volume is mounted and startup fails.

use std::net::UdpSocket;
use std::path::{Path, PathBuf};

use metadata::config::node::NodeConfig;

use super::bitnami::ScramUser;
use super::family::Family;
use super::translate::ContainerFiles;
use super::variables::Pairs;
use super::{ContainerError, HEALTH_DIRECTORY, bitnami, client_auth, data_dir};

/// The cluster id of a new disk if no variable names one. It is that of apache/kafka's image. All nodes of a
/// cluster get the same one.
const DEFAULT_ID: &str = "5L6g3nShT-eMCtK--X86sw";

/// Makes the log directories writable, and warns of risky settings. Returns the SCRAM users to create.
pub fn prepare(
    config: &NodeConfig,
    directories: &[PathBuf],
    variables: &Pairs,
    container_files: &ContainerFiles,
) -> Result<Vec<ScramUser>, ContainerError> {
    for directory in directories.iter().map(PathBuf::as_path).chain([Path::new(HEALTH_DIRECTORY)]) {
        data_dir::make_writable(directory).map_err(ContainerError::Rejected)?;
    }

    if Family::of(variables) == Family::Bitnami || bitnami::stores::are_mounted() {
        client_auth::check_truststores(config).map_err(ContainerError::Rejected)?;
    }

    let users = scram_users(config, variables, container_files);
    let options: Vec<String> = users.iter().map(ScramUser::option).collect();
    let texts = config.properties.originals().map(|(_, text)| text);
    if texts.chain(options.iter().map(String::as_str)).any(bitnami::has_default_password) {
        tracing::warn!(target: "minikafka", "A user has the default password \"bitnami\", so anyone can authenticate. Set KAFKA_CLIENT_PASSWORDS, KAFKA_INTER_BROKER_PASSWORD and KAFKA_CONTROLLER_PASSWORD");
    }

    let mounts = data_dir::mounts();
    if directories.iter().any(|directory| data_dir::is_covered(&mounts, directory)) {
        tracing::warn!(target: "minikafka", "The data is not in your volume: the image's anonymous volume at {} hides it. Mount your volume \
             at that path", data_dir::DEFAULT);
    }
    if let Some(volume) = data_dir::unused_volume(&mounts, directories) {
        tracing::warn!(target: "minikafka", "The data is not in your volume. Set KAFKA_LOG_DIRS={volume} to keep it there");
    }

    Ok(users)
}

/// Whether the user has turned formatting off.
pub fn is_skipped(directories: &[PathBuf], variables: &Pairs) -> bool {
    if variables.get("KAFKA_SKIP_KRAFT_STORAGE_INIT").is_some_and(|skip| bitnami::is_yes(skip)) {
        let is_formatted = directories.iter().any(|directory| directory.join("meta.properties").exists());
        if is_formatted || Family::of_tag(variables).is_some() {
            return true;
        }
        tracing::warn!(target: "minikafka", "KAFKA_SKIP_KRAFT_STORAGE_INIT is ignored, because no log directory is formatted. \
             minikafka:bitnami fails at startup instead");
    }
    false
}

/// The arguments of `storage format`, except for `--config`.
pub fn arguments(
    config: &NodeConfig,
    variables: &Pairs,
    users: &[ScramUser],
    id_on_disk: Option<String>,
) -> Vec<String> {
    let id = cluster_id(variables, id_on_disk);
    let options: Vec<String> = users.iter().map(ScramUser::option).collect();
    let mut args = vec!["--ignore-formatted", "--cluster-id", &id];
    if config.is_controller && config.voters.is_empty() {
        let peers = config.properties.original("controller.quorum.bootstrap.servers").unwrap_or_default();
        args.extend(quorum_options(variables, peers, |host| UdpSocket::bind((host, 0)).is_ok()));
    }
    args.extend(options.iter().flat_map(|user| ["--add-scram", user]));
    args.extend(variables.get("STORAGE_FORMAT_ARGS").into_iter().flat_map(|extra| extra.split_whitespace()));
    args.into_iter().map(str::to_owned).collect()
}

/// The options of `storage format` for a controller without fixed voters. Bitnami's image begins a quorum by
/// itself. Here only a controller that knows of no other does, or each node of a cluster would begin its own.
/// `peers` are the bootstrap servers.
fn quorum_options<'a>(variables: &'a Pairs, peers: &str, is_own_host: impl Fn(&str) -> bool) -> Vec<&'a str> {
    let get = |name: &str| variables.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
    if let Some(controllers) = get("KAFKA_INITIAL_CONTROLLERS") {
        return vec!["--initial-controllers", controllers];
    }
    if Family::of(variables) != Family::Bitnami || get("STORAGE_FORMAT_ARGS").is_some() {
        return Vec::new();
    }
    let host = peers.trim().rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']));
    let is_alone = !peers.contains(',') && host.is_none_or(is_own_host);
    vec![if is_alone { "--standalone" } else { "--no-initial-controllers" }]
}

/// The users of SCRAM that Bitnami's variables make.
fn scram_users(config: &NodeConfig, variables: &Pairs, container_files: &ContainerFiles) -> Vec<ScramUser> {
    let properties =
        config.properties.originals().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let users = bitnami::Users::of(variables, container_files.may_have_logins());
    users.map_or_else(Vec::new, |users| bitnami::scram_users(&users, &properties))
}

/// The id for `storage format`.
fn cluster_id(variables: &Pairs, on_disk: Option<String>) -> String {
    let named = |name: &str| variables.get(name).filter(|id| !id.is_empty()).cloned();
    named("CLUSTER_ID")
        .or(on_disk)
        .or_else(|| named("KAFKA_KRAFT_CLUSTER_ID"))
        .or_else(|| named("KAFKA_CLUSTER_ID"))
        .unwrap_or_else(|| DEFAULT_ID.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_controller_without_peers_is_formatted_as_standalone() {
        let bitnami = Pairs::from([("MINIKAFKA_IMAGE".to_owned(), "bitnami".to_owned())]);
        let options = |peers| quorum_options(&bitnami, peers, |host| host == "own").join(" ");
        assert_eq!([options(""), options("own:9093")], ["--standalone"; 2]);
        assert_eq!([options("other:9093"), options("other:9093,own:9093")], ["--no-initial-controllers"; 2]);
        assert!(quorum_options(&Pairs::new(), "", |_| true).is_empty());
    }

    #[test]
    fn stored_cluster_id_wins_unless_the_cluster_id_variable_is_set() {
        let id = |variables: &[(&str, &str)], on_disk: Option<&str>| {
            let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            cluster_id(&variables.iter().map(own).collect(), on_disk.map(str::to_owned))
        };
        assert_eq!(id(&[], None), DEFAULT_ID);
        assert_eq!(id(&[], Some("disk")), "disk");
        assert_eq!(id(&[("KAFKA_KRAFT_CLUSTER_ID", "b")], Some("disk")), "disk");
        assert_eq!(id(&[("KAFKA_KRAFT_CLUSTER_ID", "b")], None), "b");
        assert_eq!(
            id(&[("CLUSTER_ID", "dev-kafka"), ("KAFKA_KRAFT_CLUSTER_ID", "b")], Some("disk")),
            "dev-kafka"
        );
    }
}
