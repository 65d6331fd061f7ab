//! Writes a fault's rule as a line of a test, in the language of its kit.

use serde_json::{Value, json};
use steering::Rule;

/// The rule as JSON, without the fields that have their defaults.
pub(super) fn compact(rule: &Rule) -> Value {
    let mut value = json!(rule);
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_, field| ![json!(false), json!(0), json!("arrival")].contains(field));
    }
    value
}

pub(super) fn snippet(kit: &str, rule: &Value) -> String {
    let json = literal(rule, ["{", ": ", "}", "true"]);
    match kit {
        "python" => format!("kafka.call(\"POST\", \"rules\", {})", literal(rule, ["{", ": ", "}", "True"])),
        "java" => {
            format!("kafka.call(\"POST\", \"rules\", {});", literal(rule, ["Map.of(", ", ", ")", "true"]))
        }
        "go" => format!(
            "kafka.Call(\"POST\", \"rules\", {}, nil)",
            literal(rule, ["map[string]any{", ": ", "}", "true"])
        ),
        "node" => format!("await kafka.call('POST', 'rules', {json})"),
        "rust" => format!("kafka.call(\"POST\", \"rules\", serde_json::json!({json})).await?;"),
        _ => format!("POST /v1/rules {json}"),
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
