//! Glob matching for file names.

use std::path::Path;

/// Returns whether `name` matches `glob`, where `*` is any string and `?` is one character. ASCII case is ignored, because
/// DOS programs use it inconsistently.
pub fn matches(glob: &str, name: &str) -> bool {
    let glob: Vec<char> = glob.to_ascii_lowercase().chars().collect();
    let name: Vec<char> = name.to_ascii_lowercase().chars().collect();
    let (mut g, mut n, mut star) = (0, 0, None);
    while n < name.len() {
        match glob.get(g) {
            Some('*') => {
                star = Some((g, n));
                g += 1;
            }
            Some(c) if *c == '?' || *c == name[n] => (g, n) = (g + 1, n + 1),
            _ => match star {
                // Backtrack: let the last star match one more character.
                Some((at, from)) => {
                    star = Some((at, from + 1));
                    (g, n) = (at + 1, from + 1);
                }
                None => return false,
            },
        }
    }
    glob[g..].iter().all(|c| *c == '*')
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
