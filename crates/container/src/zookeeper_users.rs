//! Writes Bitnami's SCRAM users to ZooKeeper before the broker starts, because inter-broker authentication needs them.
//!
//! As in Bitnami's image, each start sets the passwords of the variables again. Only the tag does it: with the plain tag,
//! people have set these passwords by hand, and a default must not replace them.

use std::io::{self, Write};
use std::process::{Command, Stdio};

use metadata::config::node::NodeConfig;
use text::properties;

use super::ContainerError;
use super::bitnami::ScramUser;
use super::family::Family;
use super::variables::Pairs;

/// Sets the passwords of these users, if `check_security` accepts the configuration.
pub fn add(
    config: &NodeConfig,
    variables: &Pairs,
    users: &[ScramUser],
    check_security: impl FnOnce() -> Result<(), ContainerError>,
) -> Result<(), ContainerError> {
    if users.is_empty() {
        return Ok(());
    }
    if Family::of_tag(variables).is_none() {
        tracing::warn!(target: "minikafka", "In ZooKeeper mode, KAFKA_CLIENT_USERS applies only to PLAIN. Add SCRAM users with \
             kafka-configs, or use minikafka:bitnami");
        return Ok(());
    }
    // No credential goes to a ZooKeeper for which the settings ask for TLS or a login.
    check_security()?;
    let address = config.properties.original("zookeeper.connect").unwrap_or_default().trim();
    users.iter().try_for_each(|user| {
        set_password(address, user).map_err(|error| {
            ContainerError::Refused(format!("The user {} cannot be written to ZooKeeper: {error}", user.name))
        })
    })
}

/// Runs `kafka-configs`. It is a process of its own, because a tool takes over the signals. The password is on no command line.
fn set_password(address: &str, user: &ScramUser) -> io::Result<()> {
    let mut tool = Command::new(crate::program()?)
        .args(["kafka-configs", "--zookeeper", address, "--alter", "--add-config-file", "/dev/stdin"])
        .args(["--entity-type", "users", "--entity-name", &user.name])
        .stdin(Stdio::piped())
        .spawn()?;
    let keys = Pairs::from([(user.mechanism.clone(), format!("password={}", user.password))]);
    let written =
        tool.stdin.take().map_or(Ok(()), |mut input| input.write_all(properties::write(&keys).as_bytes()));
    match tool.wait()? {
        status if status.success() => written,
        status => Err(io::Error::other(format!("kafka-configs failed with {status}"))),
    }
}
