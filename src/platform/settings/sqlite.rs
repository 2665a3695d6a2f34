//! Converts between SQLite file paths and `sqlite://` URLs, escaping special characters in directory names.

use std::path::{Path, PathBuf};

/// Returns the `sqlite://` URL of a file.
pub fn url(file: &Path) -> String {
    let mut url = "sqlite://".to_owned();
    for c in file.to_string_lossy().chars() {
        // URL normalisation drops the segment before `/../`, even if it is a symlink or another `..`.
        let goes_up = c == '/' && url.ends_with("..");
        if goes_up || c.is_ascii() && !c.is_ascii_alphanumeric() && !"/-._~".contains(c) {
            url.push('%');
            url.push_str(&hex::encode_upper(c.to_string()));
        } else {
            url.push(c);
        }
    }
    url
}

/// Returns the file path of a SQLite URL, or `None` for the URL of another database.
pub fn file(url: &str) -> Option<PathBuf> {
    let mut parts = url.strip_prefix("sqlite:")?.trim_start_matches("//").split('?').next()?.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let encoded = part.split_at_checked(2).and_then(|(digits, rest)| Some((hex::decode(digits).ok()?, rest)));
        let (byte, rest) = encoded.unwrap_or_else(|| (vec![b'%'], part));
        bytes.extend(byte);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok().map(PathBuf::from)
}

/// Returns the path at which the released version created the database instead of `missing`, if it exists. That version
/// parsed the path as a URL without escaping it.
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
