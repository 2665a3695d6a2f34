//! Files of SQLite and their addresses. An address is read as a URL, whatever the folders are called.

use std::path::{Path, PathBuf};

/// The address of a file.
pub fn url(file: &Path) -> String {
    let mut url = "sqlite://".to_owned();
    for sign in file.to_string_lossy().chars() {
        // A URL drops what stands before `/../`, be that a link or another `..`.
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

/// The file of an address; none for that of another database.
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

/// The store that the released version made elsewhere for a `missing` file, whose path it read as a URL.
pub(super) fn misplaced(missing: &Path) -> Option<PathBuf> {
    let read = ::url::Url::parse(&format!("sqlite://{}", missing.display())).ok()?;
    // In this order: mostly both are one file, which another process may be making.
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
