//! Faults for the requests that match.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::Result;
use crate::http::span;
use crate::ledger::Ledger;

impl Cluster {
    /// Begins a rule for an API of Kafka, such as `Produce`. A name that ends with `*` stands for all that begin so.
    pub fn when(&self, api: &str) -> When<'_> {
        When { cluster: self, fields: json!({"when": {"api": api}}), is_optional: false }
    }
}

/// The conditions of a rule. The call that names the fault adds the rule.
#[derive(Debug)]
#[must_use = "a rule needs a fault, such as `fail` or `hold`"]
pub struct When<'a> {
    cluster: &'a Cluster,
    fields: Value,
    is_optional: bool,
}

impl When<'_> {
    setters! {
        /// Only requests with this topic.
        topic: &str => "when"."topic";
        /// Only requests with this partition.
        partition: i32 => "when"."partition";
        /// Only requests with this group.
        group: &str => "when"."group";
        /// Only requests with this `client.id`.
        client: &str => "when"."client";
        /// Only requests to this node.
        node: i32 => "when"."node";
        /// So many matching requests pass first.
        after: u64 => "after";
        /// The rule fires at most so often.
        times: u64 => "times";
        /// For the requests of other brokers, not those of clients.
        between: bool => "between";
        /// A request that is delayed or held is served even if its client has left.
        serve_abandoned: bool => "serveAbandoned";
    }

    /// The fault comes when all work is done, and the client has not heard of it.
    pub fn at_answer(mut self) -> Self {
        self.fields["at"] = json!("answer");
        self
    }

    /// The test passes also if the rule never fires.
    pub fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// Answers with an error of Kafka, such as `NOT_ENOUGH_REPLICAS`.
    pub async fn fail(self, error: &str) -> Result<Rule> {
        self.then(json!({"error": error})).await
    }

    /// Closes the connection.
    pub async fn close(self) -> Result<Rule> {
        self.then(json!({"close": true})).await
    }

    /// Does the work, and then closes the connection without a response.
    pub async fn lose_response(self) -> Result<Rule> {
        self.at_answer().close().await
    }

    /// Lets the request wait for so long.
    pub async fn delay(self, time: Duration) -> Result<Rule> {
        self.then(json!({"delay": span(time)})).await
    }

    /// Throttles the client for so long, as a quota does.
    pub async fn throttle(self, time: Duration) -> Result<Rule> {
        self.then(json!({"throttle": span(time)})).await
    }

    /// Lets the request wait until [`Rule::release`].
    pub async fn hold(self) -> Result<Rule> {
        self.then(json!({"hold": true})).await
    }

    async fn then(mut self, fault: Value) -> Result<Rule> {
        self.fields["then"] = fault;
        let ledger = self.cluster.ledger.clone();
        let place = ledger.add(self.fields, self.is_optional).await?;
        Ok(Rule { id: ledger.entry(place).id().to_owned(), ledger, place })
    }
}

/// A rule that was added. It stays in force when this is dropped.
#[derive(Clone)]
pub struct Rule {
    id: String,
    ledger: Arc<Ledger>,
    place: usize,
}

impl Rule {
    /// Its id in the journal, such as `r1`.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// How often it has fired. That is known also after a release or a reset.
    pub async fn hits(&self) -> Result<u64> {
        self.ledger.refresh().await?;
        Ok(self.ledger.entry(self.place).hits())
    }

    /// Deletes it, so the requests that it holds go on. A second release does nothing.
    pub async fn release(&self) -> Result<()> {
        self.ledger.release(self.place).await
    }
}

impl std::fmt::Debug for Rule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Rule").field(&self.id).finish()
    }
}
