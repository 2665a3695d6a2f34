//! Decodes and validates the names of ZIP entries, and recognizes junk files.

use std::io::{Read, Seek};

use encoding_rs::GBK;
use zip::read::ZipFile;

use errors::{Code, Fault};

/// An entry is a link, or has a name that escapes the archive (path traversal).
pub const NAME: Code = Code::new(3412);
/// The archive contains another archive.
pub const NESTED: Code = Code::new(3413);

/// The file extensions of archives.
const ARCHIVES: [&str; 9] = ["zip", "rar", "7z", "gz", "tgz", "bz2", "xz", "tar", "cab"];

/// Returns an entry's name with `/` as the separator. Rejects names that escape the archive, links, devices and nested
/// archives.
pub(super) fn checked_name<R: Read + Seek>(entry: &ZipFile<'_, R>) -> Result<String, Fault> {
    let reject = |message: &str| Fault::new(NAME, message).hint("the archive may be malicious, so none of its files are read");
    let name = decode_file_name(entry.name_raw())
        .ok_or_else(|| reject("an entry has a name that is neither UTF-8 nor GBK"))?
        .replace('\\', "/");
    let drive = name.as_bytes().get(1) == Some(&b':');
    if name.is_empty() || name.contains('\0') || name.starts_with('/') || drive || name.split('/').any(|part| part == "..") {
        return Err(reject("an entry has a path that escapes the archive"));
    }
    // The upper mode bits hold the file type. Allow a regular file, a directory, or unspecified.
    let kind = entry.unix_mode().unwrap_or(0) & 0o170_000;
    if entry.is_symlink() || !matches!(kind, 0 | 0o100_000 | 0o040_000) {
        return Err(reject("an entry is a link or a device"));
    }
    let extension = base_name(&name).rsplit_once('.').map(|(_, extension)| extension.to_lowercase()).unwrap_or_default();
    if ARCHIVES.contains(&extension.as_str()) {
        return Err(
            Fault::new(NESTED, "the archive contains another archive").hint("pack the files directly, without a nested archive")
        );
    }
    Ok(name)
}

/// Decodes a file name as UTF-8 or GBK. Chinese Windows writes GBK names without declaring it.
///
/// Two GBK bytes may form a valid UTF-8 letter (`一` reads as `һ`), but never a Chinese character, which takes three bytes. So
/// valid UTF-8 whose non-ASCII characters all have two bytes is treated as GBK.
pub fn decode_file_name(raw: &[u8]) -> Option<String> {
    let unicode = std::str::from_utf8(raw).ok();
    if let Some(text) = unicode.filter(|text| text.is_ascii() || text.chars().any(|c| c >= '\u{800}')) {
        return Some(text.to_owned());
    }
    let gbk = GBK.decode_without_bom_handling_and_without_replacement(raw).map(|text| text.into_owned());
    gbk.or_else(|| unicode.map(str::to_owned))
}

/// Returns whether an entry is a macOS resource fork (`._`) or an Office lock file (`~$`).
pub(super) fn is_junk_file(name: &str) -> bool {
    ["._", "~$"].iter().any(|prefix| base_name(name).starts_with(*prefix))
}

pub(super) fn base_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}
