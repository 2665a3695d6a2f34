//! What lies in `in`, from listing to listing: which files are still written, and which nobody takes.

use std::collections::BTreeMap;

/// Seconds without a change after which a file is taken for all that its sender has to say.
const REST: i64 = 5;
/// Seconds after which a file that is still there will not be taken.
const LEFT: i64 = 600;
/// Names that are kept of one listing: so many finished ones, and so many others.
const LISTED: usize = 10_000;

/// Size of a file, and when it was written in seconds since 1970.
pub(super) type Stamp = (u64, i64);

struct File {
    stamp: Stamp,
    /// Since when it is known to be as it is.
    since: i64,
    at_rest: bool,
    /// Whether it is known to be left.
    told: bool,
    /// When it was read in vain, while that is not long ago.
    passed: Option<i64>,
}

/// The last listing.
#[derive(Default)]
pub(super) struct Lying {
    files: BTreeMap<String, File>,
    has_listed: bool,
}

/// Whether a name is one under which a file is read.
pub(super) fn finished(name: &str) -> bool {
    let is_ours = |ending: &str| ["ACK", "RSP", "ERR"].iter().any(|ours| ours.eq_ignore_ascii_case(ending));
    !name.starts_with('.') && name.rsplit_once('.').is_some_and(|(_, ending)| is_ours(ending))
}

impl Lying {
    /// Takes the next listing; says whether a file has turned out to be left.
    pub(super) fn note(&mut self, listing: impl Iterator<Item = (String, Stamp)>, now: i64) -> bool {
        let before = std::mem::take(&mut self.files);
        let is_first = !std::mem::replace(&mut self.has_listed, true);
        let (mut counts, mut left) = ([0, 0], false);
        for (name, stamp) in listing.filter(|(name, _)| !name.starts_with('.')) {
            let count = &mut counts[usize::from(finished(&name))];
            *count += 1;
            if *count > LISTED {
                continue;
            }
            let same = before.get(&name).filter(|file| file.stamp == stamp);
            let since = same.map_or(now, |file| file.since);
            // The clock of a server may be behind: it counts only for want of a second look, which `verify run` never has.
            let at_rest = now - since >= REST || is_first && now - stamp.1 >= REST;
            let told = now - since >= LEFT;
            left |= told && !same.is_some_and(|file| file.told);
            // Size and second may be those of another content.
            let passed = same.and_then(|file| file.passed).filter(|passed| (0..LEFT).contains(&(now - passed)));
            self.files.insert(name, File { stamp, since, at_rest, told, passed });
        }
        left
    }

    /// As they would have been read had the hub looked in between: the later of two answers may stand in the file of the lower number.
    pub(super) fn finished(&self) -> Vec<String> {
        let mut files: Vec<_> = self.files.iter().filter(|(name, file)| finished(name) && file.passed.is_none()).collect();
        files.sort_by_cached_key(|(name, file)| (file.stamp.1, name.to_ascii_uppercase()));
        files.into_iter().map(|(name, _)| name.clone()).collect()
    }

    /// Leaves a file out of the finished ones: what is refused stays until its sender removes it, and each reading may be a login.
    pub(super) fn pass_over(&mut self, name: &str, now: i64) {
        if let Some(file) = self.files.get_mut(name).filter(|file| file.at_rest) {
            file.passed = Some(now);
        }
    }

    pub(super) fn is_at_rest(&self, name: &str) -> bool {
        self.files.get(name).is_none_or(|file| file.at_rest)
    }

    pub(super) fn is_left_empty(&self, name: &str) -> bool {
        self.files.get(name).is_some_and(|file| file.told && file.stamp.0 == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(name: &str, stamp: Stamp) -> impl Iterator<Item = (String, Stamp)> + use<> {
        std::iter::once((name.to_owned(), stamp))
    }

    /// After an outage the answer to a reminder took the place of the correction that had followed it.
    #[test]
    fn files_are_read_in_the_order_in_which_they_were_written() {
        let mut lying = Lying::default();
        let files = [("1.RSP", 13), ("2.RSP", 10), ("2.ack", 10)];
        lying.note(files.into_iter().map(|(name, at)| (name.to_owned(), (1, at))), 100);
        assert_eq!(lying.finished(), ["2.ack", "2.RSP", "1.RSP"]);
    }

    /// A slow upload was refused as half a file at every look.
    #[test]
    fn a_file_that_grows_is_not_at_rest() {
        let mut lying = Lying::default();
        for (now, stamp, at_rest) in [(100, (1, 100), false), (130, (2, 10), false), (131, (2, 10), false), (135, (2, 10), true)]
        {
            lying.note(one("a.RSP", stamp), now);
            assert_eq!(lying.is_at_rest("a.RSP"), at_rest, "{now}");
        }
    }

    /// On a share whose clock was behind, every slow upload was refused at first sight.
    #[test]
    fn the_time_of_a_file_counts_at_the_first_listing_alone() {
        let mut lying = Lying::default();
        for (now, name, at_rest) in [(100, "old.RSP", true), (101, "new.RSP", false), (106, "new.RSP", true)] {
            lying.note(one(name, (1, 10)), now);
            assert_eq!(lying.is_at_rest(name), at_rest, "{now}");
        }
    }

    #[test]
    fn a_file_that_nobody_takes_is_told_once() {
        for (name, is_told) in [("a.RSP.txt", true), ("a (1).RSP", true), (".keep", false)] {
            let mut lying = Lying::default();
            let told = [1000, 1599, 1600, 1601].map(|now| lying.note(one(name, (1, 0)), now));
            assert_eq!(told, [false, false, is_told, false], "{name}");
        }
    }

    /// A hundred refused files were read and hashed at every look, for a quarter of a core.
    #[test]
    fn a_refused_file_is_read_again_when_it_changes_or_after_ten_minutes() {
        let mut lying = Lying::default();
        for (now, size, is_read) in
            [(10, 1, true), (11, 1, false), (609, 1, false), (610, 1, true), (611, 2, true), (612, 2, true)]
        {
            lying.note(one("a.RSP", (size, 0)), now);
            assert_eq!(lying.finished().len(), usize::from(is_read), "{now}");
            if is_read {
                lying.pass_over("a.RSP", now);
            }
        }
    }

    /// Over SFTP the first 10,000 names were all that was seen.
    #[test]
    fn other_files_do_not_hide_an_answer() {
        let mut lying = Lying::default();
        lying.note((0..=LISTED).map(|n| (format!("{n}.OK"), (0, 0))).chain(one("a.rsp", (1, 0))), 0);
        assert_eq!(lying.finished(), ["a.rsp"]);
    }
}
