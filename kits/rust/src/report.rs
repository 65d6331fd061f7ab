//! What a failed test prints. It reads only routes that have no secrets and no records.

use serde_json::Value;

use crate::error::printable;
use crate::http::Api;

const SHOWN: usize = 50;

pub(crate) async fn report(api: &Api) -> String {
    let mut lines = Vec::new();
    for (route, shown) in [("rules", usize::MAX), ("events", SHOWN), ("requests", SHOWN)] {
        lines.push(format!("---- minikafka: {route} ----"));
        match api.get(route).await.and_then(|response| api.field::<Vec<Value>>(response, route)) {
            Ok(all) => lines.extend(all[all.len().saturating_sub(shown)..].iter().map(line)),
            Err(error) => {
                lines.push(error.to_string());
                break;
            }
        }
    }
    lines.join("\n")
}

/// The time of day in UTC, and the fields that say something.
fn line(item: &Value) -> String {
    const FIELDS: &str = "id when then at times hits text node client api topics group state error rule";
    let time = item["time"].as_u64().map(|ms| {
        format!("{:02}:{:02}:{:02}.{:03}", ms / 3_600_000 % 24, ms / 60_000 % 60, ms / 1000 % 60, ms % 1000)
    });
    let fields = FIELDS.split(' ').filter_map(|name| match &item[name] {
        Value::Null => None,
        Value::Array(list) if list.is_empty() => None,
        Value::String(text) if name == "text" => Some(text.clone()),
        Value::String(text) => Some(format!("{name}={text}")),
        other => Some(format!("{name}={other}")),
    });
    printable(&time.into_iter().chain(fields).collect::<Vec<_>>().join(" "))
}
