//! A content that was read before comes once more: a copy, or a list that is again as it was. Only names can tell.

use std::cmp::Ordering;

use super::name;
use base::error::{Code, Fault};

/// A file has the content of an earlier one, and its name does not say whether it is news.
pub const NEWS_OR_COPY: Code = Code::new(2068);

/// A file by its name.
#[derive(Debug, Clone)]
pub(super) struct Named {
    pub name: String,
    /// It holds every row of its system.
    pub is_full: bool,
}

/// What a known content is under a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Nothing else of its list was read since.
    Same,
    /// What was read since is later than it, or it is an export that was not made anew.
    Old,
    /// It is of a later day than its last reading, and behind all that was read since.
    Later,
    Doubt,
}

impl Named {
    /// Its place among files that have a day.
    fn turn(&self) -> Option<(String, bool, &str)> {
        Some((name::day(&self.name)?, !self.is_full, name::stem(&self.name)))
    }

    /// How another file stands to it. A day that has not come yet is a slip, and would make all others old.
    fn order_of(&self, other: &Self, today: &str) -> Option<Ordering> {
        let (own, other) = (self.turn()?, other.turn()?);
        Some(other.cmp(&own)).filter(|order| order.is_lt() || other.0.as_str() <= today)
    }
}

/// Judges a file whose content was last read under the name `last`, by the files that were read `since`. `today` is as `20170701`.
pub(super) fn judge(file: &Named, last: &str, since: &[Named], today: &str) -> Verdict {
    // A number that stays from day to day is that of a township, say, with a list of its own.
    let number = name::short_numbers(&file.name);
    let is_numbered = !number.is_empty() && number == name::short_numbers(last);
    let counts = |other: &&Named| {
        let is_beside = is_numbered && number != name::short_numbers(&other.name);
        file.is_full || other.is_full || (!is_beside && name::are_of_one_list(&file.name, &other.name))
    };
    let others: Vec<_> = since.iter().filter(counts).map(|other| (file.order_of(other, today), other.is_full)).collect();
    let all = |wanted: Ordering| others.iter().all(|(order, _)| *order == Some(wanted));
    if others.is_empty() {
        return Verdict::Same;
    }
    // A full file that deltas have not changed was not made anew, and would undo them. So would a delta behind full files.
    let is_stale = others.iter().all(|(_, is_full)| *is_full != file.is_full);
    if is_stale || all(Ordering::Greater) || others.contains(&(Some(Ordering::Greater), true)) {
        return Verdict::Old;
    }
    match name::by_day(&file.name, last) {
        Some(Ordering::Less) => Verdict::Old,
        Some(Ordering::Greater) if all(Ordering::Less) => Verdict::Later,
        _ => Verdict::Doubt,
    }
}

/// What the operator is told.
pub(super) fn doubt(system: &str) -> Fault {
    let hint =
        format!("if it is news: `civilhub adapter reread {system} --file <its name>`; if it is a copy, discard this dead letter");
    Fault::new(NEWS_OR_COPY, "the file has the content of an earlier one, and another was read between them")
        .expected("a later day in its name than in theirs")
        .hint(hint)
}

#[cfg(test)]
mod tests {
    use super::{
        Verdict::{Doubt, Later, Old, Same},
        *,
    };

    #[test]
    fn names_tell_news_from_copies() {
        let named = |name: &str| Named { name: format!("{name}.csv"), is_full: name.starts_with("full") };
        // The last reading of the content, what was read since, and its name now.
        for (names, expected) in [
            ("l20170703,l20170704", Same),
            ("l20170703,l20170704,l20170705", Later),
            ("l201707,l201708,l201709", Later),
            ("l20170703,l20170704_0900,l20170704_1500", Later),
            ("full20170703,full20170704,delta20170704,full20170705", Later),
            ("full20170703,delta20170704,full20170705", Old),
            ("full20170703,delta,full20170705", Old),
            ("full1,delta1,full2", Old),
            ("delta1,full2,delta2", Old),
            ("full20170703,full20170704,delta20170706,full20170705", Doubt),
            ("full20170703,delta20170704,full20170704", Old),
            ("l20170703,l20170704,l20170703 (1)", Old),
            ("l20170703,l20170704,l20170703_20170706", Old),
            ("l20170703,l20170705,l20170704", Old),
            ("l20170703,l20170704_更正,l20170704", Old),
            ("l20170705,l20170702,l20170703", Old),
            ("full20170703,full20170704,full20170706,full20170705", Old),
            ("l20170703,l20170704,l20170706,l20170705", Doubt),
            ("l20170703,l20170703 (1),l20170703 (2)", Doubt),
            ("full20170703,full20270704,full20170705", Doubt),
            ("l20170703,l,l20170705", Doubt),
            ("l1,l2,l3", Doubt),
            ("a,b,c", Same),
            // Each county has a list of its own.
            ("l_220102_20170703,l_220103_20170704,l_220102_20170705", Same),
            ("20170703南关,20170704朝阳,20170705南关", Same),
            ("20170703南关,20170704南关,20170706朝阳,20170705南关", Later),
            ("l_01_20170703,l_03_20170703,l_02_20170704,l_01_20170704", Same),
            ("l_01_20170703,l_01_20170704,l_02_20170706,l_01_20170705", Later),
        ] {
            let files: Vec<Named> = names.split(',').map(named).collect();
            let [last, since @ .., file] = &files[..] else { panic!("{names}") };
            assert_eq!(judge(file, &last.name, since, "20170801"), expected, "{names}");
        }
    }
}
