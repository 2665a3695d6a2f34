//! The names of entries: their charset, those for which an archive is refused, and those of files that nobody meant to pack.

use std::io::{Read, Seek};

use encoding_rs::GBK;
use zip::read::ZipFile;

use base::error::{Code, Fault};

/// An entry has a name that leads out of the archive, or is a link.
pub const NAME: Code = Code::new(3412);
/// An archive lies in the archive.
pub const NESTED: Code = Code::new(3413);

/// Endings of archives.
const ARCHIVES: [&str; 9] = ["zip", "rar", "7z", "gz", "tgz", "bz2", "xz", "tar", "cab"];

/// The name of an entry with `/` between folders, when it stays inside, is no link and no archive.
pub(super) fn checked_name<R: Read + Seek>(entry: &ZipFile<'_, R>) -> Result<String, Fault> {
    let refuse = |what: &str| Fault::new(NAME, what).hint("the archive was not made by an honest program; nothing of it is read");
    let name =
        decoded(entry.name_raw()).ok_or_else(|| refuse("an entry has a name that is neither UTF-8 nor GBK"))?.replace('\\', "/");
    let drive = name.as_bytes().get(1) == Some(&b':');
    if name.is_empty() || name.contains('\0') || name.starts_with('/') || drive || name.split('/').any(|part| part == "..") {
        return Err(refuse("an entry has a name that leads out of the archive"));
    }
    // The kind of a file in the upper bits: a regular one, a folder, or nothing said.
    let kind = entry.unix_mode().unwrap_or(0) & 0o170_000;
    if entry.is_symlink() || !matches!(kind, 0 | 0o100_000 | 0o040_000) {
        return Err(refuse("an entry is a link or a device"));
    }
    let ending = last_part(&name).rsplit_once('.').map(|(_, ending)| ending.to_lowercase()).unwrap_or_default();
    if ARCHIVES.contains(&ending.as_str()) {
        return Err(Fault::new(NESTED, "an archive lies in the archive").hint("pack the files themselves"));
    }
    Ok(name)
}

/// Chinese versions of Windows write names in GBK and do not say so. Two bytes of GBK may be one character of UTF-8, of an alphabet
/// (`一` is `һ`), but never a Chinese one: those take three. What is UTF-8 and has characters of an alphabet only is GBK.
pub fn decoded(raw: &[u8]) -> Option<String> {
    let unicode = std::str::from_utf8(raw).ok();
    if let Some(text) = unicode.filter(|text| text.is_ascii() || text.chars().any(|letter| letter >= '\u{800}')) {
        return Some(text.to_owned());
    }
    let old = GBK.decode_without_bom_handling_and_without_replacement(raw).map(|text| text.into_owned());
    old.or_else(|| unicode.map(str::to_owned))
}

/// What macOS packs beside each file, and Office leaves beside an open one, under that file's name.
pub(super) fn is_litter(name: &str) -> bool {
    ["._", "~$"].iter().any(|mark| last_part(name).starts_with(*mark))
}

pub(super) fn last_part(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}
