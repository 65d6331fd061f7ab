//! Writes a fault's rule, or a wait, as a line of a test in the language of its kit.

use dev::Rule;
use serde_json::{Value, json};

use crate::baseline::COMMITS;

/// The rule as JSON, without the fields that have their defaults.
pub(super) fn compact(rule: &Rule) -> Value {
    let mut value = json!(rule);
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_, field| ![json!(false), json!(0), json!("arrival")].contains(field));
    }
    value
}

/// The line that injects a fault, and fails the test if the fault never fires. Without a kit, there is none.
pub(super) fn injection(kit: &str, mut rule: Value) -> String {
    // A usual fix moves offset commits into a transaction.
    if rule["when"]["api"] == "OffsetCommit" {
        rule["when"]["api"] = json!(COMMITS.join(","));
    }

    let json = literal(&rule, ["{", ": ", "}", "true"]);
    match kit {
        "python" => format!("kafka.inject({})", literal(&rule, ["{", ": ", "}", "True"])),
        "java" => format!("kafka.inject({});", literal(&rule, ["java.util.Map.of(", ", ", ")", "true"])),
        "go" => format!("kafka.Inject({})", literal(&rule, ["map[string]any{", ": ", "}", "true"])),
        "node" => format!("await kafka.inject({json})"),
        "rust" => {
            let hashes = "#".repeat(1 + json.matches('#').count());
            format!("kafka.inject(r{hashes}\"{json}\"{hashes}).await?;")
        }
        _ => String::new(),
    }
}

/// The line that waits until a group has committed all its input.
pub(super) fn wait(kit: &str, group: &str) -> String {
    let group = json!(group);
    match kit {
        "python" => format!("kafka.expect(group={group}, lag=0, within=\"30s\")"),
        "java" => {
            format!("kafka.expect(Subject.group({group}).lag(0)).within(java.time.Duration.ofSeconds(30));")
        }
        "go" => format!("kafka.Expect(minikafka.Group({group}).Lag(0), minikafka.Within(30*time.Second))"),
        "node" => format!("await kafka.expect({{ group: {group}, lag: 0 }}, '30s')"),
        "rust" => format!(
            "kafka.expect(minikafka_kit::group({group}).lag(0)).within(std::time::Duration::from_secs(30)).await?;"
        ),
        _ => format!(r#"POST /v1/expect {{"that": [{{"group": {group}, "lag": 0}}], "within": "30s"}}"#),
    }
}

fn literal(value: &Value, syntax @ [open, colon, close, truth]: [&str; 4]) -> String {
    match value {
        Value::Object(fields) => {
            // The reverse of the alphabet puts `when` before `then`.
            let fields: Vec<_> = fields
                .iter()
                .rev()
                .map(|(key, field)| format!("\"{key}\"{colon}{}", literal(field, syntax)))
                .collect();
            format!("{open}{}{close}", fields.join(", "))
        }
        Value::Bool(true) => truth.to_owned(),
        other => other.to_string(),
    }
}
