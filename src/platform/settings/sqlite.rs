//! Converts between SQLite file paths and `sqlite://` URLs, escaping special characters in directory names.

use std::path::{Path, PathBuf};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode_byte, utf8_percent_encode};

/// The ASCII characters that are escaped in a path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Returns the `sqlite://` URL of a file.
pub fn url(file: &Path) -> String {
    let mut url = "sqlite://".to_owned();
    for c in file.to_string_lossy().chars() {
        // URL normalisation drops the segment before `/../`, even if it is a symlink or another `..`.
        if c == '/' && url.ends_with("..") {
            url.push_str(percent_encode_byte(b'/'));
        } else if c.is_ascii() {
            url.extend(utf8_percent_encode(c.encode_utf8(&mut [0]), ESCAPED));
        } else {
            url.push(c);
        }
    }
    url
}

/// Returns the file path of a SQLite URL, or `None` for the URL of another database.
pub fn file(url: &str) -> Option<PathBuf> {
    let path = url.strip_prefix("sqlite:")?.trim_start_matches("//").split('?').next()?;
    percent_decode_str(path).decode_utf8().ok().map(|path| PathBuf::from(&*path))
}

/// If the SQLite file `missing` does not exist, returns the path at which version 0.1 created it by mistake, provided that a
/// file is there. That version parsed the path as a URL without escaping it.
pub(super) fn misplaced(missing: &Path) -> Option<PathBuf> {
    let parsed = ::url::Url::parse(&format!("sqlite://{}", missing.display())).ok()?;
    // The order matters: usually both paths are the same file, which another process may be creating.
    file(parsed.as_str()).filter(|old_path| old_path.is_file() && !missing.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Paths such as `../../data` and `民政 数据` must survive URL parsing.
    #[test]
    fn path_round_trips_through_a_parsed_url() {
        for folder in ["data", "/var/lib/data", "民政 数据", "../../data", "/srv/link/../data", "a%20b", "100%", "q?x", "[x]:#@"]
        {
            let path = Path::new(folder).join("hub.db");
            let parsed = ::url::Url::parse(&format!("{}?mode=rwc", url(&path))).unwrap();
            assert_eq!(file(parsed.as_str()), Some(path), "{parsed}");
        }
        assert_eq!(file("sqlite:100%/a b.db"), Some(PathBuf::from("100%/a b.db")));
        assert_eq!(file("postgres://hub@db/hub"), None);
    }
}
