//! The properties file of a tool whose group or transactional ID has state in the cluster.
//!
//! Java decodes a UTF-8 file as ISO 8859-1, and so did the first release, so a non-ASCII ID may exist under
//! either name. With the wrong one, a consumer would skip records and a producer would not fence its
//! predecessor. The tools therefore use Java's name if only that one has state, or only that one is
//! authorized. An ASCII ID costs no request.

use client::Client;
use protocol::ErrorCode;

use crate::connect::{self, Properties};
use crate::files;
use crate::java::exception::Thrown;

/// The state that a tool continues from.
#[derive(Clone, Copy)]
pub(super) enum State<'a> {
    /// The offsets of a consumer group, for the topics that the function selects.
    Offsets(&'a (dyn Fn(&str) -> bool + Sync)),
    /// The start offsets of a share group, for this topic.
    ShareOffsets(&'a str),
    Transaction,
}

/// What the cluster says about a name, from worst to best.
#[derive(PartialEq, PartialOrd)]
enum Lookup {
    Unauthorized,
    Unused,
    Used,
}

/// A properties file, which is empty if no option names one.
pub(super) struct ConfigFile {
    pub(super) properties: Properties,
    in_java: Properties,
}

impl ConfigFile {
    pub(super) fn read(path: Option<&str>) -> Thrown<Self> {
        let (properties, in_java) =
            path.map(files::properties_in_both_encodings).transpose()?.unwrap_or_default();
        Ok(Self { properties, in_java })
    }

    /// Creates the client. `properties` are those of this file, with the tool's options applied.
    pub(super) async fn connect(&self, properties: &Properties, state: State<'_>) -> Thrown<Client> {
        let client = connect::connect(properties)?;
        let key = if matches!(state, State::Transaction) { "transactional.id" } else { "group.id" };
        let [used, written, in_java] =
            [properties, &self.properties, &self.in_java].map(|all| all.get(key).map_or("", |id| id.trim()));
        if used != written || in_java == written || in_java.is_empty() {
            return Ok(client);
        }
        if look_up(&client, written, state).await? >= look_up(&client, in_java, state).await? {
            return Ok(client);
        }
        files::warn(format!(
            "Using {key} {in_java:?} instead of {written:?}, because the cluster knows it by that name. It is the same \
             text decoded as ISO 8859-1"
        ));
        let mut properties = properties.clone();
        properties.insert(key.to_owned(), in_java.to_owned());
        connect::connect(&properties)
    }
}

async fn look_up(client: &Client, id: &str, state: State<'_>) -> Thrown<Lookup> {
    let admin = client.admin();
    let is_used = async {
        client::Result::Ok(match state {
            State::Offsets(reads) => admin.committed(id, None).await?.keys().any(|at| reads(&at.topic)),
            State::ShareOffsets(topic) => admin.share_starts(id).await?.keys().any(|at| at.topic == topic),
            State::Transaction => admin.describe_transaction(id).await.map(|_| true)?,
        })
    };

    match Box::pin(is_used).await {
        Ok(true) => Ok(Lookup::Used),
        Ok(false) => Ok(Lookup::Unused),
        Err(error) => match error.code() {
            Some(ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::TRANSACTIONAL_ID_NOT_FOUND) => Ok(Lookup::Unused),
            Some(
                ErrorCode::GROUP_AUTHORIZATION_FAILED | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            ) => Ok(Lookup::Unauthorized),
            // Brokers before Kafka 3.0 cannot describe transactions.
            _ if matches!(error, client::Error::Connection { .. }) && !error.is_retriable() => {
                Ok(Lookup::Unused)
            }
            _ => Err(error.into()),
        },
    }
}
