//! Tracks the `in` directory across listings, to tell which files are still being written and which are never processed.

use std::collections::BTreeMap;

/// Seconds without a change after which a file is considered completely written.
const SETTLE_SECS: i64 = 5;
/// Seconds after which an unchanged file that is still present is considered stuck.
const STUCK_AFTER_SECS: i64 = 600;
/// Maximum number of names kept per listing, counted separately for finished files and others.
const MAX_LISTED: usize = 10_000;

/// A file's size in bytes and its modification time in Unix seconds.
pub(super) type Stamp = (u64, i64);

struct File {
    stamp: Stamp,
    /// The time this size and modification time were first observed, in Unix seconds.
    since: i64,
    at_rest: bool,
    /// Whether the file has been reported as stuck.
    is_stuck: bool,
    /// The time the file was last read and rejected, if that was within [`STUCK_AFTER_SECS`] seconds.
    skipped_at: Option<i64>,
}

/// The state of the `in` directory as of the latest listing.
#[derive(Default)]
pub(super) struct InboxListing {
    files: BTreeMap<String, File>,
    has_listed: bool,
}

/// Returns whether a file name marks a finished file: it is not hidden and ends in `.ACK`, `.RSP` or `.ERR`.
pub(super) fn finished(name: &str) -> bool {
    let is_ours = |extension: &str| ["ACK", "RSP", "ERR"].iter().any(|ours| ours.eq_ignore_ascii_case(extension));
    !name.starts_with('.') && name.rsplit_once('.').is_some_and(|(_, extension)| is_ours(extension))
}

impl InboxListing {
    /// Replaces the tracked files of a bank's `in` directory with a new listing taken at `now` (Unix seconds). Returns whether
    /// a file has just become stuck, meaning unchanged and still present after `STUCK_AFTER_SECS`.
    pub(super) fn update_listing(&mut self, listing: impl Iterator<Item = (String, Stamp)>, now: i64) -> bool {
        let previous = std::mem::take(&mut self.files);
        let is_first = !std::mem::replace(&mut self.has_listed, true);
        let (mut counts, mut newly_stuck) = ([0, 0], false);
        for (name, stamp) in listing.filter(|(name, _)| !name.starts_with('.')) {
            let count = &mut counts[usize::from(finished(&name))];
            *count += 1;
            if *count > MAX_LISTED {
                continue;
            }
            let same = previous.get(&name).filter(|file| file.stamp == stamp);
            let since = same.map_or(now, |file| file.since);
            // The server's clock may be behind, so the modification time is trusted only on the first listing, which is the
            // only one that `verify run` makes.
            let at_rest = now - since >= SETTLE_SECS || is_first && now - stamp.1 >= SETTLE_SECS;
            let is_stuck = now - since >= STUCK_AFTER_SECS;
            newly_stuck |= is_stuck && !same.is_some_and(|file| file.is_stuck);
            // The skip expires, because different content may have the same size and modification second.
            let skipped_at =
                same.and_then(|file| file.skipped_at).filter(|skipped_at| (0..STUCK_AFTER_SECS).contains(&(now - skipped_at)));
            self.files.insert(name, File { stamp, since, at_rest, is_stuck, skipped_at });
        }
        newly_stuck
    }

    /// Returns the names of the bank's `.ACK`, `.RSP` and `.ERR` files that are not being skipped, ordered by modification
    /// time. The name is not enough, because the later of two answers may be in the file with the lower number.
    pub(super) fn finished(&self) -> Vec<String> {
        let mut files: Vec<_> = self.files.iter().filter(|(name, file)| finished(name) && file.skipped_at.is_none()).collect();
        files.sort_by_cached_key(|(name, file)| (file.stamp.1, name.to_ascii_uppercase()));
        files.into_iter().map(|(name, _)| name.clone()).collect()
    }

    /// Excludes a completely written file from the files to read for `STUCK_AFTER_SECS`, or until it changes. A rejected file
    /// stays until its sender removes it, and each read may cost an SFTP login.
    pub(super) fn skip_for_now(&mut self, name: &str, now: i64) {
        if let Some(file) = self.files.get_mut(name).filter(|file| file.at_rest) {
            file.skipped_at = Some(now);
        }
    }

    pub(super) fn is_stable(&self, name: &str) -> bool {
        self.files.get(name).is_none_or(|file| file.at_rest)
    }

    pub(super) fn is_left_empty(&self, name: &str) -> bool {
        self.files.get(name).is_some_and(|file| file.is_stuck && file.stamp.0 == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(name: &str, stamp: Stamp) -> impl Iterator<Item = (String, Stamp)> + use<> {
        std::iter::once((name.to_owned(), stamp))
    }

    /// After an outage, an earlier answer must not replace the correction that followed it.
    #[test]
    fn files_are_read_in_the_order_in_which_they_were_written() {
        let mut inbox = InboxListing::default();
        let files = [("1.RSP", 13), ("2.RSP", 10), ("2.ack", 10)];
        inbox.update_listing(files.into_iter().map(|(name, at)| (name.to_owned(), (1, at))), 100);
        assert_eq!(inbox.finished(), ["2.ack", "2.RSP", "1.RSP"]);
    }

    /// A slow upload must not be rejected as truncated.
    #[test]
    fn a_file_that_grows_is_not_at_rest() {
        let mut inbox = InboxListing::default();
        for (now, stamp, at_rest) in [(100, (1, 100), false), (130, (2, 10), false), (131, (2, 10), false), (135, (2, 10), true)]
        {
            inbox.update_listing(one("a.RSP", stamp), now);
            assert_eq!(inbox.is_stable("a.RSP"), at_rest, "{now}");
        }
    }

    /// On a share with a slow clock, files that are still being written look old.
    #[test]
    fn modification_time_is_trusted_only_on_the_first_listing() {
        let mut inbox = InboxListing::default();
        for (now, name, at_rest) in [(100, "old.RSP", true), (101, "new.RSP", false), (106, "new.RSP", true)] {
            inbox.update_listing(one(name, (1, 10)), now);
            assert_eq!(inbox.is_stable(name), at_rest, "{now}");
        }
    }

    #[test]
    fn a_stuck_file_is_reported_once() {
        for (name, is_reported) in [("a.RSP.txt", true), ("a (1).RSP", true), (".keep", false)] {
            let mut inbox = InboxListing::default();
            let reported = [1000, 1599, 1600, 1601].map(|now| inbox.update_listing(one(name, (1, 0)), now));
            assert_eq!(reported, [false, false, is_reported, false], "{name}");
        }
    }

    /// Reading and hashing rejected files on every poll would waste CPU.
    #[test]
    fn a_rejected_file_is_reread_when_changed_or_after_ten_minutes() {
        let mut inbox = InboxListing::default();
        for (now, size, is_read) in
            [(10, 1, true), (11, 1, false), (609, 1, false), (610, 1, true), (611, 2, true), (612, 2, true)]
        {
            inbox.update_listing(one("a.RSP", (size, 0)), now);
            assert_eq!(inbox.finished().len(), usize::from(is_read), "{now}");
            if is_read {
                inbox.skip_for_now("a.RSP", now);
            }
        }
    }

    /// Other files must not use up the limit of 10,000 names per listing.
    #[test]
    fn other_files_do_not_hide_an_answer() {
        let mut inbox = InboxListing::default();
        inbox.update_listing((0..=MAX_LISTED).map(|n| (format!("{n}.OK"), (0, 0))).chain(one("a.rsp", (1, 0))), 0);
        assert_eq!(inbox.finished(), ["a.rsp"]);
    }
}
