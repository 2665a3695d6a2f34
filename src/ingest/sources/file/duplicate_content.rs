//! Duplicate detection for a file whose content was read before. It is either a copy, or data that has reverted to an earlier
//! state. Only the file names can distinguish the two.

use std::cmp::Ordering;

use super::name;
use errors::{Code, Fault};

/// A file has the content of an earlier one, and its name does not show whether it is a change or a copy.
pub const AMBIGUOUS_DUPLICATE: Code = Code::new(2068);

/// A file name, and whether the file is a full export.
#[derive(Debug, Clone, Default)]
pub(super) struct NamedFile {
    pub name: String,
    /// Whether the file is a full export with every row of its system.
    pub is_full: bool,
}

/// The decision about a file whose content may have been read before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DuplicateVerdict {
    /// A change. The file is read.
    Change,
    /// A duplicate. No other file of its series has been read since.
    Same,
    /// A stale duplicate. The files read since are newer, or it is an export that was not regenerated.
    Stale,
    /// Ambiguous. An operator must decide.
    Ambiguous,
}

/// The inputs from which duplicate detection decides about a file whose content was read before.
#[derive(Debug, Default)]
pub(super) struct DuplicateCase {
    pub file: NamedFile,
    /// The name under which its content was last read.
    pub last: String,
    /// The files with other content that were read after it, each under its latest name.
    pub since: Vec<NamedFile>,
    /// The files with other content that were read before it.
    pub earlier: Vec<NamedFile>,
    /// Whether the last file read under this name had different content.
    pub is_replacing: bool,
    /// Whether this is a full file with a new date in its name, and the mapping script reads the name.
    pub is_renamed: bool,
    /// Whether deltas also change this object's keys.
    pub has_deltas: bool,
    /// Today's date, as `20170701`.
    pub today: String,
}

impl NamedFile {
    /// Returns the sort key: the date in the file name, and whether the file is a delta, so that a day's full file sorts first.
    /// Returns `None` if the name has no date.
    fn order_key(&self) -> Option<(String, bool)> {
        Some((name::date_in_name(&self.name)?, !self.is_full))
    }

    /// Compares `other` with this file by the dates and counters in their names. `Less` means that `other` is older. Returns
    /// `None` if either name has no date. Also returns `None` if `other` is not older and is dated after `today`, because such
    /// a typo would make all other files stale.
    fn order_of(&self, other: &Self, today: &str) -> Option<Ordering> {
        let within_day = name::compare_counters(&other.name, &self.name);
        let (key, other) = (self.order_key()?, other.order_key()?);
        Some(other.cmp(&key).then(within_day)).filter(|order| order.is_lt() || other.0.as_str() <= today)
    }
}

impl DuplicateCase {
    /// Decides how to treat a file whose content was read before, from the names and dates of the files read since. `Change`
    /// means that it must be read again. `Same` is a plain duplicate, and `Stale` is a duplicate that would revert newer data.
    /// `Ambiguous` needs an operator's decision.
    pub fn verdict(&self) -> DuplicateVerdict {
        let (file, by_day) = (&self.file, name::compare_dates(&self.file.name, &self.last));
        // The name supplies the rows' timestamp, so reading them out of order overwrites nothing.
        let unsure = if self.is_renamed { DuplicateVerdict::Change } else { DuplicateVerdict::Ambiguous };
        if self.is_renamed && self.is_only_series() {
            return DuplicateVerdict::Change;
        }
        if self.is_replacing {
            // It may have been the last file of its name before its content was read under a later name.
            return if by_day == Some(Ordering::Less) { unsure } else { DuplicateVerdict::Change };
        }
        let between = self.since.iter().filter(|other| other.is_full != file.is_full || self.is_in_same_series(other));
        let others: Vec<_> = between.map(|other| (file.order_of(other, &self.today), other.is_full)).collect();
        let all = |wanted: Ordering| others.iter().all(|(order, _)| *order == Some(wanted));
        if others.is_empty() {
            return DuplicateVerdict::Same;
        }
        // A full file that does not reflect the deltas was not regenerated and would revert them. The same holds for a
        // repeated delta after full files.
        let is_stale = others.iter().all(|(_, is_full)| *is_full != file.is_full);
        if is_stale || all(Ordering::Greater) || others.contains(&(Some(Ordering::Greater), true)) {
            return DuplicateVerdict::Stale;
        }
        match by_day {
            Some(Ordering::Less) => DuplicateVerdict::Stale,
            Some(Ordering::Greater) if all(Ordering::Less) => DuplicateVerdict::Change,
            _ => unsure,
        }
    }

    fn is_in_same_series(&self, other: &NamedFile) -> bool {
        // A number that stays the same from day to day identifies a separate series, such as that of a township.
        let number = name::short_numbers(&self.file.name);
        let is_numbered = !number.is_empty() && number == name::short_numbers(&self.last);
        (!is_numbered || number == name::short_numbers(&other.name)) && name::is_same_series(&self.file.name, &other.name)
    }

    /// Returns whether the source has no deltas, and every file dated on or after the last read of this content is in this
    /// file's series (the same export on different dates). Otherwise, loading this file again would delete the records of
    /// another county or of a delta, which may still arrive.
    fn is_only_series(&self) -> bool {
        let is_current = |other: &&NamedFile| name::compare_dates(&other.name, &self.last).is_some_and(Ordering::is_ge);
        !self.has_deltas && self.since.iter().chain(&self.earlier).filter(is_current).all(|other| self.is_in_same_series(other))
    }
}

/// Builds the error that asks an operator whether a file that repeats earlier content is new data or a copy. `system` is used
/// in the suggested command.
pub(super) fn ambiguous_duplicate_error(system: &str) -> Fault {
    let hint = format!(
        "if it is new data, run `civilhub adapter reread {system} --file <its name>`. If it is a copy, discard this \
             dead letter"
    );
    Fault::new(AMBIGUOUS_DUPLICATE, "the file has the same content as an earlier one, and a different file was read in between")
        .expected("a file name with a later date than those of the earlier files")
        .hint(hint)
}

#[cfg(test)]
mod tests {
    use super::{
        DuplicateVerdict::{Ambiguous, Change, Same, Stale},
        *,
    };

    fn named(name: &str) -> NamedFile {
        NamedFile { name: format!("{name}.csv"), is_full: name.starts_with("full") }
    }

    /// Builds a case from comma-separated names: the last read of the content, the files read since, and the current name.
    fn case(names: &str) -> DuplicateCase {
        let files: Vec<NamedFile> = names.split(',').map(named).collect();
        let [last, since @ .., file] = &files[..] else { panic!("{names}") };
        DuplicateCase {
            file: file.clone(),
            last: last.name.clone(),
            since: since.to_vec(),
            today: "20170801".into(),
            ..DuplicateCase::default()
        }
    }

    #[test]
    fn file_names_distinguish_changes_from_copies() {
        for (names, expected) in [
            ("l20170703,l20170704", Same),
            ("l20170703,l20170704,l20170705", Change),
            ("l201707,l201708,l201709", Change),
            ("l20170703,l20170704_0900,l20170704_1500", Change),
            ("l20170703,l20170704-9,l20170704-10", Change),
            ("full20170703,full20170704,delta20170704,full20170705", Change),
            ("full20170703,delta20170704,full20170705", Stale),
            ("full20170703,delta,full20170705", Stale),
            ("full1,delta1,full2", Stale),
            ("delta1,full2,delta2", Stale),
            ("full20170703,full20170704,delta20170706,full20170705", Ambiguous),
            ("full20170703,delta20170704,full20170704", Stale),
            ("l20170703,l20170704,l20170703 (1)", Stale),
            ("l20170703,l20170704,l20170703_20170706", Stale),
            ("l20170703,l20170705,l20170704", Stale),
            ("l20170703,l20170704_更正,l20170704", Stale),
            ("l20170705,l20170702,l20170703", Stale),
            ("full20170703,full20170704,full20170706,full20170705", Stale),
            ("l20170703,l20170704,l20170706,l20170705", Ambiguous),
            ("l20170703,l20170703 (1),l20170703 (2)", Ambiguous),
            ("full20170703,full20270704,full20170705", Ambiguous),
            ("l20170703,l,l20170705", Ambiguous),
            ("l1,l2,l3", Ambiguous),
            ("a,b,c", Same),
            // Each county has its own series.
            ("l_220102_20170703,l_220103_20170704,l_220102_20170705", Same),
            ("full_220102_20170703,full_220103_20170703,full_220102_20170704", Same),
            ("full_01_20170703,full_02_20170703,full_01_20170704", Same),
            ("full_220102_20170703,full_220103_20170703,delta20170704,full_220102_20170705", Stale),
            ("full_220102_20170703,full_220102_20170704,full_220103_20170706,full_220102_20170705", Change),
            ("20170703南关,20170704朝阳,20170705南关", Same),
            ("20170703南关,20170704南关,20170706朝阳,20170705南关", Change),
            ("l_01_20170703,l_03_20170703,l_02_20170704,l_01_20170704", Same),
            ("l_01_20170703,l_01_20170704,l_02_20170706,l_01_20170705", Change),
        ] {
            assert_eq!(case(names).verdict(), expected, "{names}");
        }
    }

    /// A stale export with a new date must not delete the keys of deltas or of other counties.
    #[test]
    fn new_date_makes_a_full_file_a_change_only_in_a_sole_series() {
        for (names, earlier, has_deltas, expected) in [
            ("full201706,full201707", "full201705", false, Change),
            ("full201706,full201707", "full_old201705", false, Change),
            ("full201706,full201707", "full201705", true, Same),
            ("full20170703,delta20170704,full20170705", "full20170702", true, Stale),
            ("full20170703,delta20170704,full20170706,full20170705", "full20170702", true, Stale),
            ("full20170703,full20170704,delta20170704,full20170705", "full20170702", true, Change),
            ("full20170703,full20170704,delta20170706,full20170705", "full20170702", true, Change),
            ("full_220102_201706,full_220103_201706,full_220102_201707", "full_220102_201705", false, Same),
            ("full_220103_201706,full_220103_201707", "full_220102_201706", false, Same),
        ] {
            let case = DuplicateCase { earlier: vec![named(earlier)], is_renamed: true, has_deltas, ..case(names) };
            assert_eq!(case.verdict(), expected, "{names}");
        }
    }
}
