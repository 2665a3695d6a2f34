//! Orders a backlog of full files and deltas by the dates in their names, across objects that share keys.
//!
//! The order matters because a full file deletes only keys known by then, and the later of two versions of the same day wins.
//! A day's full file is read before its deltas. This is correct whenever it was written, since deltas that it already
//! includes only repeat the same values.

use super::{
    DropFolder, Error, FileSource, STEP_TIMEOUT, SftpFetcher, blocking,
    name::{self, FileOrderKey, order_key},
};
use crate::load::LoadConfig;

/// A waiting file that belongs to another source object.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct SiblingFile {
    order_key: FileOrderKey,
    file: String,
    object: String,
}

/// The other source objects whose files hold the same record keys as this object's, such as full files and deltas, and their
/// earliest waiting file.
#[derive(Default)]
pub(super) struct SiblingObjects {
    pub objects: Vec<(String, LoadConfig, DropFolder)>,
    /// Their earliest file at the last scan. Own files that sort before it need no new scan, which avoids listing the folder
    /// for each of thousands of files.
    first: Option<SiblingFile>,
    /// The file that this object most recently yielded to.
    awaited: Option<SiblingFile>,
    /// The object that was yielded to, until the poller collects it.
    pub yielded_to: Option<String>,
}

impl SiblingObjects {
    /// Makes this source object's SFTP fetch also download the files of the other objects that share its record keys, as a full
    /// export and its deltas do. Those files must be in the drop folder to be put in date order with this object's files.
    pub fn add_to_fetch(&self, remote: &mut SftpFetcher) {
        remote.globs.extend(self.objects.iter().flat_map(|(_, _, folder)| folder.all_globs()));
        remote.loads.extend(self.objects.iter().map(|(_, loads, folder)| (folder.all_globs(), loads.clone())));
    }

    async fn scan_earliest(&mut self) -> Result<(), Error> {
        let objects = self.objects.clone();
        let path = objects.first().map(|(_, _, folder)| folder.path().to_owned()).unwrap_or_default();
        self.first = blocking(&path, STEP_TIMEOUT, move || {
            let mut waiting = Vec::new();
            for (object, loads, folder) in &objects {
                let other =
                    |file: String| Some(SiblingFile { order_key: order_key(loads, &file)?, file, object: object.clone() });
                waiting.extend(folder.matching_names()?.into_iter().filter_map(other));
            }
            Ok(waiting.into_iter().min())
        })
        .await?;
        Ok(())
    }

    fn earlier_than(&self, key: &FileOrderKey) -> Option<SiblingFile> {
        self.first.clone().filter(|first| first.order_key < *key)
    }
}

impl FileSource {
    /// Replaces the queue of waiting files with `names`, sorted by name. For full loads and deltas whose names all have a date,
    /// the order is by date first, with a day's full file before its deltas.
    pub(super) async fn queue_files(&mut self, mut names: Vec<String>) -> Result<(), Error> {
        name::sort(&mut names);
        if let Some(loads) = &self.loads
            && names.iter().all(|file| name::date_in_name(file).is_some())
        {
            names.sort_by_cached_key(|file| order_key(loads, file));
        }
        if !names.is_empty() && !self.siblings.objects.is_empty() {
            self.siblings.awaited = None;
            self.siblings.scan_earliest().await?;
        }
        self.retries.retain_waiting(&names);
        self.waiting = names.into();
        Ok(())
    }

    /// Returns whether `file` must wait, because another source object with the same record keys has an unread file that comes
    /// first by date. If so, notes that object for the poller to read next. It waits only once for each earlier file, so that
    /// an unreadable or still changing file blocks nothing.
    pub(super) async fn should_yield(&mut self, file: &str) -> Result<bool, Error> {
        let Some(key) = self.loads.as_ref().and_then(|loads| order_key(loads, file)) else { return Ok(false) };
        if self.siblings.earlier_than(&key).is_some() {
            self.siblings.scan_earliest().await?;
        }
        let Some(first) = self.siblings.earlier_than(&key) else { return Ok(false) };
        if self.siblings.awaited.as_ref() == Some(&first) {
            self.siblings.first = None;
            return Ok(false);
        }
        self.siblings.yielded_to = Some(first.object.clone());
        self.siblings.awaited = Some(first);
        Ok(true)
    }
}
