//! Finds public items without an example. Data that a call takes or returns can refer to the example of that call.

use std::fs;
use std::path::Path;

const KINDS: [&str; 7] = ["async fn", "fn", "struct", "enum", "trait", "type", "const"];

/// The public items of a file whose documentation has no example and names none.
fn without_example(text: &str) -> Vec<&str> {
    let (mut found, mut has_example) = (Vec::new(), false);
    for line in text.lines().map(str::trim).take_while(|line| *line != "#[cfg(test)]") {
        if line == "#[doc(hidden)]" {
            // No user would see its example.
            has_example = true;
        } else if line.starts_with("///") || line.starts_with("#[doc") {
            has_example |= ["```", "an example", "have examples"].iter().any(|sign| line.contains(sign));
        } else if !line.starts_with("#[") {
            let item =
                line.strip_prefix("pub ").filter(|item| KINDS.iter().any(|kind| item.starts_with(kind)));
            found.extend(item.filter(|_| !has_example));
            has_example = false;
        }
    }
    found
}

#[test]
fn every_public_item_has_an_example() {
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    let mut missing = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
                continue;
            }
            let text = fs::read_to_string(&path).unwrap();
            let items = without_example(&text).into_iter().map(|item| format!("{}: {item}", path.display()));
            missing.extend(items);
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}
