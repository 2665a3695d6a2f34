//! What is done with a file that was put away: it is read where it lies, passed over, or sent back into the drop folder.

use std::{cmp::Ordering, time::Duration};

use super::{Again, entry::Entry};
use crate::{
    decode::beside::{is_of_disk, unless_gone},
    glob::matches,
    source::file::{
        DONE, Error, Folder, Picked, QUARANTINE, STEP_LIMIT, VERIFY_LIMIT, blocking,
        name::by_day,
        reader, reading,
        returned::Verdict,
        state::{Noted, State},
        unreachable,
    },
};

/// What is done with a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    Read,
    Pass,
    /// Into the drop folder.
    Back,
    /// The same, and it is news: it was in doubt, and somebody has asked for it by its name.
    Meant,
}

impl Again {
    /// Opens a file, or sends it back into the drop folder. None if it has to go back, and its name is taken there. Unless it
    /// `opens`, one that stays is left alone.
    pub(super) async fn begin(&mut self, entry: &Entry, opens: bool) -> Result<Option<Picked>, Error> {
        let (folder, name) = (self.turn_to(entry), entry.name.clone());
        let file = folder.which(&name);
        let look = self.asked.look;
        let identify = move || match reader::identify(&folder, &name) {
            // One that is shut to the hub is not gone: who asked for it must hear of it.
            Err(error) if !look && is_of_disk(&error) => Err(error),
            found => unless_gone(found),
        };
        let found = reading(&self.inbox, file, VERIFY_LIMIT, identify).await?;
        let Some((stamp, content)) = found else { return Ok(Some(Picked::Nothing)) };
        let own = entry.own();
        let digest = self.files.seen.digest(&own, &content).await.map_err(|error| unreachable(&error))?;
        let last = self.files.seen.last(&own, &digest).await.map_err(|error| unreachable(&error))?;
        let way = match &last {
            Some(last) => self.way(entry, &own, &digest, last).await?,
            None => Way::Back,
        };
        let is_unknown = last.is_none() && entry.folder == DONE;
        let turn = last.filter(|last| last.digest == digest).map_or(0, |last| last.turns);
        let begun = State::begun(entry.name.clone(), digest, &stamp);
        if matches!(way, Way::Back | Way::Meant) && !self.asked.look {
            let (folder, name) = (self.files.folder.clone(), entry.name.clone());
            let is_back = blocking(&self.inbox, STEP_LIMIT, move || folder.send_back(&name)).await;
            // A drop folder that is full or shut is no fault of the file: the reading waits for it.
            if is_back.inspect_err(|_| self.taken = None)? {
                if way == Way::Meant {
                    self.mean(&own, &begun).await?;
                }
                return Ok(Some(Picked::Nothing));
            }
            // Read where it lies, it would be undone by the earlier file of its name, which has just gone back.
            if is_unknown {
                return Ok(None);
            }
        }
        if !opens || matches!(way, Way::Pass | Way::Meant) {
            return Ok(Some(Picked::Nothing));
        }
        self.files.verify(State { turn, ..begun }, stamp).await.map(Some)
    }

    /// Of a file whose content is known.
    async fn way(&mut self, entry: &Entry, own: &str, digest: &str, last: &Noted) -> Result<Way, Error> {
        let (seen, asked) = (&self.files.seen, self.asked.file.as_deref());
        if entry.folder == QUARANTINE {
            let known = seen.known(own, digest, &[]).await.map_err(|error| unreachable(&error))?;
            if known.verdict == Verdict::Doubt {
                return Ok(if asked == Some(own) { Way::Meant } else { Way::Pass });
            }
        }
        if last.file == own {
            return Ok(Way::Read);
        }
        // After a restore, the files between the two have gone back before it.
        let home = Folder::new(self.inbox.clone(), self.files.folder.globs().to_vec(), Duration::ZERO);
        let mut waiting = blocking(&self.inbox, STEP_LIMIT, move || home.names()).await.inspect_err(|_| self.taken = None)?;
        // Those of later days are read behind it, and say nothing of it.
        waiting.retain(|file| by_day(file, own) != Some(Ordering::Greater));
        let case = seen.case(own, digest, last, &waiting).await.map_err(|error| unreachable(&error))?;
        Ok(match case.verdict() {
            Verdict::News => Way::Back,
            // Its rows would have the day of its name, of which they were never read.
            _ if case.is_renamed => Way::Pass,
            Verdict::Old | Verdict::Doubt if asked.is_none_or(|file| matches(file, &last.file)) => Way::Pass,
            _ => Way::Read,
        })
    }

    /// A file is news to every object that reads it.
    async fn mean(&mut self, own: &str, state: &State) -> Result<(), Error> {
        let readers = self.files.readers(own);
        for seen in readers {
            seen.mean(own, state).await.map_err(|error| unreachable(&error))?;
        }
        Ok(())
    }
}
