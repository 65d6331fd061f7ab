//! Writes Bitnami's SCRAM users to ZooKeeper before the broker starts, because inter-broker authentication
//! needs them.
//!
//! As in Bitnami's image, each start sets the passwords of the variables again. Only the tag does it: with
//! the plain tag, people have set these passwords by hand, and a default must not replace them.

use super::ContainerError;
use super::bitnami::ScramUser;
use super::family::Family;
use super::variables::Pairs;

/// Passes these users to `set_passwords`, each as its name, mechanism and password.
pub fn add(
    variables: &Pairs,
    users: &[ScramUser],
    set_passwords: impl FnOnce(&[[&str; 3]]) -> Result<(), String>,
) -> Result<(), ContainerError> {
    if users.is_empty() {
        return Ok(());
    }
    if Family::of_tag(variables).is_none() {
        tracing::warn!(target: "minikafka", "In ZooKeeper mode, KAFKA_CLIENT_USERS applies only to PLAIN. Add SCRAM users with \
             kafka-configs, or use minikafka:bitnami");
        return Ok(());
    }

    let credentials: Vec<_> =
        users.iter().map(|user| [&user.name, &user.mechanism, &user.password].map(String::as_str)).collect();
    set_passwords(&credentials).map_err(|error| {
        ContainerError::Rejected(format!("The SCRAM users cannot be written to ZooKeeper: {error}"))
    })
}
