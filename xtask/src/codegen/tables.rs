//! Turns schemas into the source of the tables. `crates/protocol/src/schema/field.rs` has the functions that the tables call.

use serde_json::Value;

use super::schemas::{
    Schemas, default_of, fields_of, is_on_listener, snake_case, stable_versions, struct_of, text_of,
    versions_of,
};

/// Messages that travel as bytes inside of requests.
const EMBEDDED: [&str; 2] = ["ConsumerProtocolSubscription", "ConsumerProtocolAssignment"];
const WIDTH: usize = 120;

/// The path, the purpose and the source of each table.
pub(super) fn files(
    kraft: &Schemas,
    zookeeper: &Schemas,
) -> Result<[(&'static str, &'static str, String); 3], String> {
    let (new, old) = (kraft.requests(), zookeeper.requests());
    let mut all = old.clone();
    all.extend(&new);
    let mut apis = String::new();
    let mut requests = String::from("use super::field::*;\n\n");
    let mut responses = requests.clone();
    for (key, request) in all {
        let name = text_of(request, "name").trim_end_matches("Request");
        let constant = constant_of(name);
        let schemas = if new.contains_key(&key) { kraft } else { zookeeper };
        let row = row(request, new.contains_key(&key), old.get(&key).copied())?;
        apis.push_str(&format!("    {constant} = {key} {name}({name}Request), {row};\n"));
        requests.push_str(&message(&constant, request)?);
        responses.push_str(&message(&constant, schemas.get(&format!("{name}Response"))?)?);
    }
    for name in EMBEDDED {
        requests.push_str(&message(&constant_of(name), kraft.get(name)?)?);
    }
    Ok([
        ("schema/apis", "Every API, with its versions and listeners.", format!("apis! {{\n{apis}}}\n")),
        (
            "schema/requests",
            "The fields of every request, and of the messages that are embedded in requests.",
            requests,
        ),
        ("schema/responses", "The fields of every response.", responses),
    ])
}

/// The versions and the listeners of an API. `old` is its request in ZooKeeper's last release.
fn row(request: &Value, is_in_kraft: bool, old: Option<&Value>) -> Result<String, String> {
    let (min, max) = stable_versions(request)?;
    let mut row = format!("versions {min}..={max}");
    if request["flexibleVersions"] != "none" {
        row.push_str(&format!(", flexible {}", versions_of(request, "flexibleVersions")?.0));
    }
    let listeners = [("broker", "Broker"), ("controller", "Controller")].into_iter();
    let listeners = listeners.filter(|(listener, _)| is_in_kraft && is_on_listener(request, listener));
    row.push_str(&format!(", on [{}]", listeners.map(|(_, name)| name).collect::<Vec<_>>().join(", ")));
    if let Some(old) = old.filter(|old| is_on_listener(old, "zkBroker")) {
        row.push_str(&format!(", zookeeper ..={}", stable_versions(old)?.1));
    }
    Ok(row)
}

/// `LIST_OFFSETS` for `ListOffsets`.
fn constant_of(name: &str) -> String {
    snake_case(name).to_ascii_uppercase()
}

fn message(constant: &str, schema: &Value) -> Result<String, String> {
    let fields = fields(schema, schema, 1)?;
    Ok(format!("pub(crate) const {constant}: &[Field] = &[{fields}];\n"))
}

/// The fields of a struct. Simple ones share their lines, and a short struct stays on the line where it begins.
fn fields(schema: &Value, of: &Value, depth: usize) -> Result<String, String> {
    let all = fields_of(of).map(|one| field(schema, one, depth)).collect::<Result<Vec<_>, _>>()?;
    let joined = all.join(", ");
    if joined.len() <= WIDTH / 2 && !joined.contains('\n') {
        return Ok(joined);
    }
    let indent = "    ".repeat(depth);
    let (mut text, mut column) = (String::new(), WIDTH);
    for one in all {
        if column + one.len() + 2 > WIDTH || one.contains('\n') {
            text.push_str(&format!("\n{indent}{one},"));
            column = if one.contains('\n') { WIDTH } else { indent.len() + one.len() + 1 };
        } else {
            text.push_str(&format!(" {one},"));
            column += one.len() + 2;
        }
    }
    Ok(format!("{text}\n{}", "    ".repeat(depth - 1)))
}

fn field(schema: &Value, field: &Value, depth: usize) -> Result<String, String> {
    let (name, kind) = (text_of(field, "name"), text_of(field, "type"));
    let unknown = |what: &str| format!("{}, field {name}: {what} is not known", schema["name"]);
    let (is_list, kind) = kind.strip_prefix("[]").map_or((false, kind), |kind| (true, kind));
    let mut text = if kind.starts_with(char::is_uppercase) {
        let fields =
            fields(schema, struct_of(schema, field).ok_or_else(|| unknown("its struct"))?, depth + 1)?;
        let function = match (is_list, field["nullableVersions"].is_string()) {
            (true, _) => "structs",
            (false, false) => "object",
            (false, true) => "nullable_object",
        };
        format!("{function}({name:?}, &[{fields}])")
    } else if is_list {
        format!("list({name:?}, &{})", kind.to_ascii_uppercase())
    } else {
        format!("{}({name:?})", if kind == "records" { "bytes" } else { kind })
    };
    match versions_of(field, "versions")? {
        (0, i16::MAX) => {}
        (min, i16::MAX) => text.push_str(&format!(".since({min})")),
        (min, max) => text.push_str(&format!(".only({min}, {max})")),
    }
    if field["removed"] == true {
        text.push_str(".removed()");
    }
    if !field["tag"].is_null() {
        if versions_of(field, "taggedVersions")? != versions_of(field, "versions")? {
            return Err(unknown("a tag in some of its versions"));
        }
        text.push_str(&format!(".tag({})", field["tag"].to_string().trim_matches('"')));
    }
    if !field["flexibleVersions"].is_null() {
        return Err(unknown("a form of its own"));
    }
    match default_of(field).as_str() {
        "" | "0" | "0.0" | "false" => {}
        // A tagged field with its default is left out.
        _ if !field["tag"].is_null() => {}
        "null" => text.push_str(".or(NULL)"),
        "true" => text.push_str(".or(1)"),
        number if kind.starts_with("int") => text.push_str(&format!(".or({number})")),
        _ => return Err(unknown("its default")),
    }
    Ok(text)
}
