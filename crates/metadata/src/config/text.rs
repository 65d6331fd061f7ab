//! Splits lists and trims whitespace in configuration values, as Apache Kafka does.

/// Splits a comma-separated list and trims each item. An empty string gives an empty list.
pub(super) fn split_list(text: &str) -> Vec<String> {
    let trimmed = trim(text);
    if trimmed.is_empty() {
        return Vec::new();
    }
    trimmed.split(',').map(|part| part.trim().to_owned()).collect()
}

/// Splits a list like [`split_list`], but drops empty items, such as the last one in `a,b,`. Kafka does the
/// same for string properties that hold comma-separated values.
pub(super) fn split_csv(text: &str) -> Vec<String> {
    split_list(text).into_iter().filter(|part| !part.is_empty()).collect()
}

/// Trims leading and trailing characters up to and including U+0020, like Java's `String.trim`.
pub(super) fn trim(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}
