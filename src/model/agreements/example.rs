//! Extends the expiry date of the shipped example agreements, so that demos, sandboxes and tests keep delivering to their
//! fictional partners in later years.

use std::{fs, io, path::Path};

use crate::clock;

/// The year in which the shipped agreements expire.
const TERM: i32 = 2027;

/// Returns the text of a shipped example partner file with its agreements extended to at least the end of next year.
pub fn renewed(file: &str) -> String {
    renewed_in(file, clock::today().year())
}

fn renewed_in(file: &str, year: i32) -> String {
    let expiry_line = |year: i32| format!("valid_to = \"{year}-12-31\"");
    file.replace(&expiry_line(TERM), &expiry_line(TERM.max(year + 1)))
}

/// Copies a partner file, extending its agreements with [`renewed`].
///
/// # Errors
/// The file cannot be read or written.
pub fn copy(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    fs::write(to, renewed(&files::text_file::read(from.as_ref())?))
}

/// Copies all partner files of a folder with [`copy`], creating the target folder.
///
/// # Errors
/// A file cannot be read or written.
pub fn copy_all(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    files::text_file::tomls(from)?.iter().try_for_each(|file| copy(file, to.join(file.file_name().unwrap_or_default())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extends_only_the_shipped_agreements() {
        let files = files::text_file::tomls(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../config/partners")).unwrap();
        assert!(!files.is_empty());
        for file in files {
            let shipped = fs::read_to_string(&file).unwrap();
            assert_eq!(renewed_in(&shipped, TERM - 1), shipped);
            let later = renewed_in(&shipped, 2040);
            assert!(
                later.lines().filter(|line| line.starts_with("valid_to = \"2")).all(|line| line.contains("2041-12-31")),
                "{later}"
            );
        }
        assert_eq!(renewed_in("valid_to = \"2018-12-31\"", 2040), "valid_to = \"2018-12-31\"");
    }
}
