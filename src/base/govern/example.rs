//! The shipped agreements have a term, as real ones have. Demos, sandboxes and tests of a later year go on to deliver, to partners
//! that are none.

use std::{fs, io, path::Path};

use crate::clock;

/// The year with which the shipped agreements end.
const TERM: i32 = 2027;

/// A shipped partner file whose agreements hold for a year at least.
pub fn renewed(file: &str) -> String {
    renewed_in(file, clock::today().year())
}

fn renewed_in(file: &str, year: i32) -> String {
    let until = |year: i32| format!("valid_to = \"{year}-12-31\"");
    file.replace(&until(TERM), &until(TERM.max(year + 1)))
}

/// Copies a partner file, [`renewed`].
///
/// # Errors
/// It cannot be read or written.
pub fn copy(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    fs::write(to, renewed(&crate::written::read(from.as_ref())?))
}

/// The same with all of a folder; the other one is made.
///
/// # Errors
/// One of them cannot be read or written.
pub fn copy_all(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    crate::written::tomls(from)?.iter().try_for_each(|file| copy(file, to.join(file.file_name().unwrap_or_default())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shipped_agreements_do_not_run_out_and_others_keep_their_term() {
        let files = crate::written::tomls(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../config/partners")).unwrap();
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
