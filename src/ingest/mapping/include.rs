//! `#include "name.vrl"`: inserts another script of the same folder, so that several objects can share mapping code.
//!
//! The expanded text keeps the `#include` line and marks the end of the inserted lines. Both are VRL comments, and together they
//! let an error name the right file and line.

use std::path::Path;

use super::PROGRAM_INVALID;
use errors::Fault;
use files::text_file::{self, line_column};

const END: &str = "#end of include";
/// The maximum size in bytes of an expanded script.
const MAX_BYTES: usize = 4 << 20;

fn included_name(line: &str) -> Option<&str> {
    line.trim().strip_prefix("#include \"")?.strip_suffix('"')
}

/// Expands the includes in `text`, which is the script at `path`.
///
/// # Errors
/// An included file is not a readable script in the same folder, or has an include itself.
pub fn expand(text: &str, path: &Path) -> Result<String, Vec<Fault>> {
    let expanded = expand_with(text, |name| text_file::read(path.with_file_name(name)).ok());
    expanded.map_err(|fault| vec![fault.in_file(path.display().to_string())])
}

/// Expands the includes in `text` with the files that `read` returns by name.
///
/// # Errors
/// See [`expand`].
pub fn expand_with(text: &str, read: impl Fn(&str) -> Option<String>) -> Result<String, Fault> {
    let mut expanded = String::with_capacity(text.len());
    for (row, line) in (1..).zip(text.split_inclusive('\n')) {
        expanded.push_str(line);
        let Some(name) = included_name(line) else { continue };
        let invalid = |reason: &str| Fault::new(PROGRAM_INVALID, format!("`{name}` cannot be included: {reason}")).at_row(row);
        let is_script = Path::new(name).extension().is_some_and(|extension| extension == "vrl") && !name.contains(['/', '\\']);
        let included =
            is_script.then(|| read(name)).flatten().ok_or_else(|| invalid("the adapter's folder has no such script"))?;
        if included.lines().any(|line| included_name(line).is_some()) {
            return Err(invalid("it has an `#include` itself"));
        }
        if expanded.len() + included.len() > MAX_BYTES {
            return Err(invalid("the script becomes too large"));
        }
        let line_break = if line.ends_with('\n') { "" } else { "\n" };
        expanded.extend([line_break, included.trim_end(), "\n", END, "\n"]);
    }
    Ok(expanded)
}

/// Returns the file, line and column of the byte `offset` in `text`, which is the expanded script `file`.
pub fn locate(text: &str, file: &str, offset: usize) -> (String, u64, usize) {
    let (row, column) = line_column(text, offset);
    let (mut own_row, mut inside) = (1, None);
    for (_, line) in (1..row).zip(text.lines()) {
        match &mut inside {
            Some(_) if line == END => inside = None,
            Some((_, row)) => *row += 1,
            None => (own_row, inside) = (own_row + 1, included_name(line).map(|name| (name, 1))),
        }
    }
    match inside {
        Some((name, row)) => (Path::new(file).with_file_name(name).display().to_string(), row, column),
        None => (file.to_owned(), own_row, column),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_located_in_its_own_file() {
        let text = expand_with("a = 1\n#include \"shared.vrl\"\nd = 4", |_| Some("b = 2\r\nc = 3\r\n".to_owned())).unwrap();
        let place = |variable: &str| locate(&text, "x/main.vrl", text.find(variable).unwrap());
        let expected = [("x/main.vrl", 1), ("x/shared.vrl", 1), ("x/shared.vrl", 2), ("x/main.vrl", 3)];
        assert_eq!(["a =", "b =", "c =", "d ="].map(place), expected.map(|(file, row)| (file.to_owned(), row, 1)));
    }

    #[test]
    fn only_a_script_in_the_same_folder_without_includes_is_accepted() {
        for (name, content) in [("../a.vrl", "x = 1"), ("adapter.toml", "x = 1"), ("a.vrl", "#include \"a.vrl\"")] {
            let fault = expand_with(&format!("\n#include \"{name}\""), |_| Some(content.to_owned())).unwrap_err();
            assert_eq!((fault.code, fault.place.row), (PROGRAM_INVALID, Some(2)));
        }
    }
}
