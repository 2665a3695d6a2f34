//! Code changes of counties and townships, both built-in and added by the operator.

use std::sync::{LazyLock, OnceLock};

use super::{AddedRow, stem, widen};
use errors::Fault;

const SUCCESSORS: &str = include_str!("../../../../config/divisions/successors_22.csv");

/// A code change: old code, new code, and the first year of the new code.
type CodeChange = (&'static str, &'static str, i32);

/// The built-in code changes, oldest first.
static CHANGES: LazyLock<Vec<CodeChange>> = LazyLock::new(|| SUCCESSORS.lines().skip(1).filter_map(change).collect());
/// The built-in code changes plus the operator's.
static WITH_ADDED: OnceLock<Vec<CodeChange>> = OnceLock::new();

fn change(line: &'static str) -> Option<CodeChange> {
    let mut fields = line.split(',');
    Some((stem(fields.next()?), stem(fields.next()?), fields.next()?.parse().ok()?))
}

/// Registers the changes of division code (`old_code` to `code`) in the operator's rows, or none of them if any is invalid.
/// Known pairs are skipped. `is_known` says whether an old code exists.
pub(super) fn add<'l>(lines: impl Iterator<Item = &'l AddedRow>, is_known: impl Fn(u64) -> bool) -> Result<(), Vec<Fault>> {
    let (mut all, mut faults) = (CHANGES.to_vec(), Vec::new());
    for line in lines.filter(|line| !line.old_code.is_empty()) {
        let (old, new) = (stem(&line.old_code), stem(&line.code));
        let is_pair = widen(&line.old_code).is_some_and(&is_known) && old != new && old.len() == new.len();
        let Some(since) = line.since.parse::<i32>().ok().filter(|year| (1949..=2999).contains(year)) else {
            faults.push(line.row_error("the old code has no year", "the first year of the new code under `since`, like 2020"));
            continue;
        };
        // If two divisions shared a successor, the figures of one would be lost. Increasing years rule out cycles.
        let contradicts = |&(from, to, year): &CodeChange| {
            from == old || to == new || (to == old && year >= since) || (from == new && year <= since)
        };
        if !is_pair || !matches!(old.len(), 6 | 9) {
            faults.push(line.row_error(
                "the old code is not valid for this division",
                "another code of the same county or township, known or listed",
            ));
        } else if !all.iter().any(contradicts) {
            all.push((&*old.to_owned().leak(), &*new.to_owned().leak(), since));
        } else if !all.iter().any(|&(from, to, _)| from == old && to == new) {
            faults.push(line.row_error(
                "the code change contradicts another one",
                "one old code for each new code, and a later year for each later change",
            ));
        }
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    all.sort_by_key(|&(_, _, since)| since);
    let _ = WITH_ADDED.set(all);
    Ok(())
}

/// Returns the code that the division `code` had in `year`, without zero padding (its [`stem`]). For example, `220381` became
/// `220184` in 2020, so either code gives `220381` for 2019 and `220184` for 2020.
///
/// A township does not follow its county's change, because its own digits may have changed too. Do not use this for access
/// control, which applies to the explicitly named codes.
pub fn stem_in(code: &str, year: i32) -> &str {
    let mut digits = stem(code);
    for &(old, new, since) in changes() {
        if since <= year && digits == old {
            digits = new;
        }
    }
    for &(old, new, since) in changes().iter().rev() {
        if since > year && digits == new {
            digits = old;
        }
    }
    digits
}

/// Returns every code that the division has ever had, newest first, each without zero padding (its [`stem`]).
pub fn stems(code: &str) -> Vec<&str> {
    let mut all = vec![stem_in(code, i32::MAX)];
    for &(old, new, _) in changes().iter().rev() {
        if all.last() == Some(&new) {
            all.push(old);
        }
    }
    all
}

fn changes() -> &'static [CodeChange] {
    WITH_ADDED.get().unwrap_or_else(|| LazyLock::force(&CHANGES))
}

#[cfg(test)]
mod tests {
    use super::{super::normalise, *};

    /// If two divisions shared a successor, the figures of one would be lost.
    #[test]
    fn code_changes_are_one_to_one_between_known_divisions() {
        assert_eq!(CHANGES.len(), SUCCESSORS.lines().count() - 1);
        for (index, &(old, new, since)) in CHANGES.iter().enumerate() {
            assert!(normalise(old).is_ok() && normalise(new).is_ok() && old.len() == new.len(), "{old}");
            assert!(CHANGES[..index].iter().all(|before| before.0 != old && before.1 != new && before.2 <= since), "{old}");
        }
    }
}
