//! [`UnfetchableFiles`] counts matching SFTP files that cannot be fetched. They do not block other files, and are reported only when
//! nothing else is fetched.

use super::{LONGEST_NAME, SFTP_NAME, SFTP_TOO_LARGE, raw_name};
use crate::file::archive::decode_file_name;
use errors::Fault;
use formats::glob;

/// The files that could not be fetched in one poll. Names are not reported, because they may contain a person's name.
#[derive(Default)]
pub struct UnfetchableFiles {
    pub too_large: usize,
    pub misnamed: usize,
    /// The server's error for the last file that it refused to send or remove.
    pub rejection: Option<Fault>,
}

impl UnfetchableFiles {
    /// Returns one error for the files that could not be fetched: the server's rejection, else oversized files, else unusable
    /// names. Returns `None` if there were none. `limit` is the maximum file size in bytes.
    pub fn fault(self, limit: u64) -> Option<Fault> {
        if let Some(fault) = self.rejection {
            return Some(fault.hint(
                "check the account's permissions on each file, or contact the server's owner. Other files are still fetched",
            ));
        }
        if self.too_large > 0 {
            let fault = Fault::new(SFTP_TOO_LARGE, format!("{} files on the SFTP server are too large", self.too_large));
            let limit = format!("at most {limit} bytes, see `sftp_limit`");
            return Some(fault.expected(limit).hint("raise the limit, or ask the sender to split the file"));
        }
        (self.misnamed > 0).then(|| {
            Fault::new(SFTP_NAME, format!("{} files on the SFTP server cannot be fetched because of their names", self.misnamed))
                .expected(format!("names in UTF-8 or GBK, of at most {LONGEST_NAME} bytes in UTF-8"))
                .hint("ask the sender to rename them. Other files are still fetched")
        })
    }
}

/// Decodes a name from an SFTP listing as UTF-8 or GBK, and returns the reading that matches one of `globs`, or `None` if
/// neither does. Both are tried because some GBK names are also valid UTF-8.
pub fn decode_matching_name(globs: &[String], listed: &str) -> Option<String> {
    let bytes = raw_name::unescape_name(listed);
    let readings = [std::str::from_utf8(&bytes).ok().map(str::to_owned), decode_file_name(&bytes)];
    readings.into_iter().flatten().find(|name| globs.iter().any(|glob| glob::matches(glob, name)))
}

/// Returns whether `listed`, a name from an SFTP listing, is garbled and may originally have matched one of `globs`. Garbled
/// means undecodable or containing U+FFFD. For this test, `?` and non-ASCII characters in a glob match any text.
pub fn garbled_name_may_match(globs: &[String], listed: &str) -> bool {
    let fits = |glob: &String| glob::matches(&glob.replace(|c: char| c == '?' || !c.is_ascii(), "*"), listed);
    decode_file_name(&raw_name::unescape_name(listed)).is_none_or(|name| name.contains(char::REPLACEMENT_CHARACTER))
        && globs.iter().any(fits)
}
