//! Glob matching for file names.

use std::path::Path;

use glob::{MatchOptions, Pattern};

const OPTIONS: MatchOptions =
    MatchOptions { case_sensitive: false, require_literal_separator: false, require_literal_leading_dot: false };

/// Returns whether `name` matches `glob`, where `*` is any string and `?` is one character. ASCII case is ignored, because
/// DOS programs use it inconsistently.
pub fn matches(glob: &str, name: &str) -> bool {
    Pattern::new(&library_syntax(glob)).is_ok_and(|pattern| pattern.matches_with(name, OPTIONS))
}

/// Converts a file name pattern to the syntax of the `glob` crate, so that `[` is an ordinary character and `**` is the same as
/// `*`.
fn library_syntax(glob: &str) -> String {
    let mut pattern = String::with_capacity(glob.len());
    for c in glob.chars() {
        match c {
            '*' if pattern.ends_with('*') => {}
            '[' => pattern.push_str("[[]"),
            _ => pattern.push(c),
        }
    }
    pattern
}

/// Returns whether a glob names only files directly inside the folder: it is not empty, has no `/` and does not start with a
/// dot.
pub fn valid_glob(glob: &str) -> bool {
    !glob.is_empty() && !glob.starts_with('.') && !glob.contains('/') && Path::new(glob).components().count() == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_star_and_question_mark_are_special() {
        for (glob, name) in
            [("[1]*.csv", "[1]a.CSV"), ("a[", "a["), ("[!a]", "[!a]"), ("a***b", "a/.b"), ("*", ".a"), ("??", "低保")]
        {
            assert!(matches(glob, name), "{glob} {name}");
        }
        for (glob, name) in [("[12].csv", "1.csv"), ("**/a", "a"), ("É", "é")] {
            assert!(!matches(glob, name), "{glob} {name}");
        }
    }

    #[test]
    fn globs_match_and_are_validated() {
        for (glob, name) in
            [("HH??????.DBF", "hh170703.dbf"), ("*", "x"), ("GL_full*.csv", "gl_full_201707.csv"), ("a*b*c", "aXbYbc")]
        {
            assert!(matches(glob, name), "{glob} {name}");
        }
        for (glob, name) in [("HH??????.DBF", "hh17070.dbf"), ("*.csv", "x.csv.bak"), ("?", ""), ("a*b", "ac")] {
            assert!(!matches(glob, name), "{glob} {name}");
        }
        assert!(!valid_glob("../x") && !valid_glob("a/b") && !valid_glob("") && !valid_glob(".done") && valid_glob("*.TXT"));
    }
}
