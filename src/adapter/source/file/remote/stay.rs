//! [`Stay`]: files that are wanted and cannot be fetched. They keep no other from coming, and are told when nothing else comes.

use super::{LONGEST_NAME, SFTP_NAME, SFTP_TOO_LARGE, raw_name};
use crate::{glob, source::file::archive::decoded};
use base::error::Fault;

/// Of one look at the server. Names are not told: they may be those of persons.
#[derive(Default)]
pub struct Stay {
    pub too_large: usize,
    pub misnamed: usize,
    /// What the server said of the last one that it did not give or did not remove.
    pub refused: Option<Fault>,
}

impl Stay {
    /// `limit` is the size of the largest file that is fetched.
    pub fn fault(self, limit: u64) -> Option<Fault> {
        if let Some(fault) = self.refused {
            return Some(
                fault.hint("check the account's rights to each file, or ask the server's owner; other files are fetched"),
            );
        }
        if self.too_large > 0 {
            let fault = Fault::new(SFTP_TOO_LARGE, format!("{} files of the SFTP server are too large", self.too_large));
            let limit = format!("at most {limit} bytes, see `sftp_limit`");
            return Some(fault.expected(limit).hint("raise the limit, or have the sender split the file"));
        }
        (self.misnamed > 0).then(|| {
            Fault::new(SFTP_NAME, format!("{} files of the SFTP server cannot be fetched by their names", self.misnamed))
                .expected(format!("names in UTF-8 or GBK, of at most {LONGEST_NAME} bytes in UTF-8"))
                .hint("have the sender rename them; other files are fetched")
        })
    }
}

/// The name that a listed file gets in the drop folder, if it fits. Some names in GBK are UTF-8 too, of other characters: the one
/// that fits is meant.
pub fn own_name(globs: &[String], listed: &str) -> Option<String> {
    let bytes = raw_name::bytes(listed);
    let readings = [std::str::from_utf8(&bytes).ok().map(str::to_owned), decoded(&bytes)];
    readings.into_iter().flatten().find(|name| globs.iter().any(|glob| glob::matches(glob, name)))
}

/// Whether a name is neither UTF-8 nor GBK, or was garbled by the server, and may fit as its sender wrote it.
pub fn may_fit(globs: &[String], listed: &str) -> bool {
    let fits = |glob: &String| glob::matches(&glob.replace(|sign: char| sign == '?' || !sign.is_ascii(), "*"), listed);
    decoded(&raw_name::bytes(listed)).is_none_or(|name| name.contains(char::REPLACEMENT_CHARACTER)) && globs.iter().any(fits)
}
