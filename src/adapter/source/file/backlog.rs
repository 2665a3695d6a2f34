//! Full files and deltas that wait together are read as they were written: by the days in their names. A full file deletes only
//! keys that are known by then, and of two words of one day the later one holds.
//!
//! The full file of a day comes before its deltas. That is right whenever it was written: deltas that it has already say the same again.

use super::{Error, FileSource, Folder, Remote, STEP_LIMIT, blocking, name};
use crate::load::Loads;

/// The day of a file, and whether it is a delta.
type Turn = (String, bool);

fn turn(loads: &Loads, file: &str) -> Option<Turn> {
    Some((name::day(file)?, !loads.is_full(file)))
}

/// What an object knows of the others that share its keys.
#[derive(Default)]
pub(super) struct Kin {
    pub objects: Vec<(Loads, Folder)>,
    /// The own file that was put off last, and for which.
    put_off: Option<(String, String)>,
    /// That happened since somebody asked.
    pub gave_way: bool,
}

impl Kin {
    /// Their files are fetched with the own ones: on the server nobody sees that they wait.
    pub fn fetch_with(&self, remote: &mut Remote) {
        remote.globs.extend(self.objects.iter().flat_map(|(_, folder)| folder.all_globs()));
    }
}

impl FileSource {
    /// Names in the order of their turns, if all have one.
    pub(super) fn in_turn(&self, mut names: Vec<String>) -> Vec<String> {
        if let Some(loads) = &self.loads
            && names.iter().all(|file| name::day(file).is_some())
        {
            names.sort_by_cached_key(|file| turn(loads, file));
        }
        names
    }

    /// Whether a file lets an earlier one of another object go first. It does so once for each: one that cannot be read stops nobody.
    pub(super) async fn gives_way(&mut self, file: &str) -> Result<bool, Error> {
        let Some(own) = self.loads.as_ref().and_then(|loads| turn(loads, file)) else { return Ok(false) };
        let objects = self.kin.objects.clone();
        let first = blocking(STEP_LIMIT, move || {
            let mut waiting = Vec::new();
            for (loads, folder) in &objects {
                waiting.extend(folder.names()?.into_iter().filter_map(|other| Some((turn(loads, &other)?, other))));
            }
            Ok(waiting.into_iter().min())
        })
        .await?;
        let pair = first.filter(|(theirs, _)| *theirs < own).map(|(_, other)| (file.to_owned(), other));
        if pair.is_none() || pair == self.kin.put_off {
            return Ok(false);
        }
        (self.kin.put_off, self.kin.gave_way) = (pair, true);
        Ok(true)
    }
}
