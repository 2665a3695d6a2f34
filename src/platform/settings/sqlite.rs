//! Converts between SQLite file paths and `sqlite://` URLs, escaping special characters in directory names.

use std::path::{Path, PathBuf};

/// Returns the `sqlite://` URL of a file.
pub fn url(file: &Path) -> String {
    let mut url = "sqlite://".to_owned();
    for sign in file.to_string_lossy().chars() {
        // URL normalisation drops the segment before `/../`, even if it is a symlink or another `..`.
        let goes_up = sign == '/' && url.ends_with("..");
        if goes_up || sign.is_ascii() && !sign.is_ascii_alphanumeric() && !"/-._~".contains(sign) {
            url.push('%');
            url.push_str(&hex::encode_upper(sign.to_string()));
        } else {
            url.push(sign);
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
    let read = ::url::Url::parse(&format!("sqlite://{}", missing.display())).ok()?;
    // The order matters: usually both paths are the same file, which another process may be creating.
    file(read.as_str()).filter(|there| there.is_file() && !missing.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With `--data ../../data` the store lay in `../data`, and with `--data "民政 数据"` nowhere.
    #[test]
    fn an_address_that_is_read_as_a_url_names_its_file() {
        for folder in ["data", "/var/lib/data", "民政 数据", "../../data", "/srv/link/../data", "a%20b", "100%", "q?x", "[x]:#@"]
        {
            let path = Path::new(folder).join("hub.db");
            let read = ::url::Url::parse(&format!("{}?mode=rwc", url(&path))).unwrap();
            assert_eq!(file(read.as_str()), Some(path), "{read}");
        }
        assert_eq!(file("sqlite:100%/a b.db"), Some(PathBuf::from("100%/a b.db")));
        assert_eq!(file("postgres://hub@db/hub"), None);
    }
}
