//! Text edits that plant a bug in a source file.
//!
//! An edit finds its place by a short piece of code, and ignores whitespace. Unlike a patch, it has no
//! context lines, so it survives reformatting and changes to the code and comments around it.

/// One change to one file.
#[derive(Clone, Debug)]
pub struct Edit {
    /// The path from the root of the repository.
    pub file: &'static str,
    /// Code that occurs exactly once in the file, not counting the test module.
    anchor: &'static str,
    /// The code that replaces the anchor. `BUG` stands for whether the bug is active.
    replacement: String,
}

/// Evaluates the expression `wrong` instead of the expression `correct`.
pub(crate) fn instead(file: &'static str, correct: &'static str, wrong: &str) -> Edit {
    Edit { file, anchor: correct, replacement: format!("(if BUG {{ {wrong} }} else {{ {correct} }})") }
}

/// Runs the statements `wrong` before the statement that begins with `anchor`.
pub(crate) fn before(file: &'static str, anchor: &'static str, wrong: &str) -> Edit {
    insert(file, anchor, &format!("if BUG {{ {wrong} }}"))
}

/// Inserts `code` in front of `anchor`. The code must test `BUG` itself.
pub(crate) fn insert(file: &'static str, anchor: &'static str, code: &str) -> Edit {
    Edit { file, anchor, replacement: format!("{code} {anchor}") }
}

/// Applies an edit to the text of its file. `is_active` is the expression that replaces `BUG`.
///
/// # Errors
///
/// The anchor is missing, or occurs more than once.
pub fn apply(edit: &Edit, is_active: &str, source: &str) -> Result<String, String> {
    // Search without whitespace, but remember where each byte came from.
    let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or(source);
    let (positions, code): (Vec<usize>, Vec<u8>) =
        product.bytes().enumerate().filter(|(_, byte)| !byte.is_ascii_whitespace()).unzip();
    let anchor: Vec<u8> = edit.anchor.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let windows = code.windows(anchor.len()).enumerate();
    let matches: Vec<usize> = windows.filter(|(_, window)| *window == anchor).map(|(at, _)| at).collect();

    let [first] = matches[..] else {
        return Err(format!("`{}` occurs {} times in {}, not once", edit.anchor, matches.len(), edit.file));
    };
    let (start, end) = (positions[first], positions[first + anchor.len() - 1] + 1);
    Ok([&source[..start], &edit.replacement.replace("BUG", is_active), &source[end..]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edit_applies_however_the_code_is_wrapped() {
        let edited = apply(&instead("a.rs", "a && b", "true"), "on()", "let c = a\n    && b; // é\n");

        assert_eq!(edited.unwrap(), "let c = (if on() { true } else { a && b }); // é\n");
    }

    #[test]
    fn anchor_must_occur_once_outside_of_the_tests() {
        let edit = before("a.rs", "f();", "return;");

        assert_eq!(apply(&edit, "on()", "g();").unwrap_err(), "`f();` occurs 0 times in a.rs, not once");
        assert_eq!(apply(&edit, "on()", "f(); f();").unwrap_err(), "`f();` occurs 2 times in a.rs, not once");
        assert_eq!(
            apply(&edit, "on()", "f();\n#[cfg(test)]\nmod tests { f(); }").unwrap(),
            "if on() { return; } f();\n#[cfg(test)]\nmod tests { f(); }"
        );
    }
}
