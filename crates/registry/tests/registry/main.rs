//! The registry on a topic in memory. `tests/tests/dev/schema_registry.rs` tests it on a cluster.
#![allow(clippy::unwrap_used, reason = "a test")]

mod codec;
mod decoding;
mod limits;
mod log;
mod paging;
mod recorded;
mod remote;
mod round_trip;
mod spellings;
mod storage;

use minikafka_registry::{MEDIA_TYPE, Registry, Request};
use serde_json::{Value, json};

/// Returns the status, and the body as JSON or else as a string.
async fn send(registry: &Registry, line: &str, body: &Value) -> (u16, Value) {
    let (method, target) = line.split_once(' ').unwrap();
    let response = registry.respond(Request::new(method, target, MEDIA_TYPE, body.to_string().into())).await;
    (
        response.status,
        serde_json::from_slice(&response.body)
            .unwrap_or_else(|_| json!(str::from_utf8(&response.body).unwrap())),
    )
}

async fn call(registry: &Registry, line: &str) -> Value {
    send(registry, line, &Value::Null).await.1
}

async fn register(registry: &Registry, subject: &str, format: &str, schema: &str) -> Value {
    send(
        registry,
        &format!("POST /subjects/{subject}/versions"),
        &json!({"schemaType": format, "schema": schema}),
    )
    .await
    .1
}

/// Registers an Avro schema that is different for each `size`.
async fn register_fixed(registry: &Registry, subject: &str, size: usize) -> Value {
    register(registry, subject, "AVRO", &json!({"type": "fixed", "name": "F", "size": size}).to_string())
        .await
}
