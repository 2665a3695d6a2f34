//! Orders SFTP downloads in the order in which the files are read, keeping each table together with its memo file.
//!
//! A fetch may be interrupted after any file, and the files fetched so far are read before the server is contacted again.

use std::collections::{BTreeMap, BTreeSet};

use super::SftpFetcher;
use crate::file::name::{self, order_key};
use formats::{
    glob::matches,
    sidecar::{SIDECAR_EXTENSIONS, SidecarIndex},
};

/// Groups the names of an SFTP listing into units that are fetched all or nothing: a single file, or a sidecar (such as a DBF's
/// memo file) followed by its main file.
pub fn group_with_sidecars(listed: &[String]) -> Vec<Vec<String>> {
    let [extension] = SIDECAR_EXTENSIONS;
    let sidecars = SidecarIndex::with_extension(listed, extension);
    let paired: BTreeSet<&str> = listed.iter().filter_map(|main_file| sidecars.find(main_file)).collect();
    let mut all = Vec::new();
    for main_file in listed.iter().filter(|main_file| !paired.contains(main_file.as_str())) {
        all.push(sidecars.find(main_file).into_iter().chain([main_file.as_str()]).map(str::to_owned).collect());
    }
    all
}

impl SftpFetcher {
    /// Groups the names of an SFTP listing with their sidecars (see [`group_with_sidecars`]) and sorts the groups in the order
    /// in which the drop folder reads them. Groups with unusable names come last.
    pub(super) fn in_reading_order(&self, listed: &[String]) -> Vec<Vec<String>> {
        let (mut named, mut misnamed) = (BTreeMap::<String, Vec<Vec<String>>>::new(), Vec::new());
        for files in group_with_sidecars(listed) {
            match files.last().and_then(|last| self.local_name(last)) {
                Some(local) => named.entry(local).or_default().push(files),
                None => misnamed.push(files),
            }
        }
        let mut names: Vec<String> = named.keys().cloned().collect();
        name::sort(&mut names);
        let object = |file: &str| self.loads.iter().position(|(globs, _)| globs.iter().any(|glob| matches(glob, file)));
        if names.iter().all(|file| name::date_in_name(file).is_some()) {
            names.sort_by_cached_key(|file| order_key(&self.loads[object(file.as_str())?].1, file));
        } else {
            names.sort_by_cached_key(|file| object(file.as_str()));
        }
        names.iter().filter_map(|local| named.remove(local)).flatten().chain(misnamed).collect()
    }
}
