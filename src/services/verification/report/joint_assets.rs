//! Deduplicates jointly owned assets, which appear in the answer about each owner but count once for the household.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;
use serde_json::Value;

use crate::answer::{Account, Answer, item::AssetItem};

/// A provider's current answer about one household member.
pub(super) struct MemberAnswer {
    pub provider: String,
    pub member: i64,
    pub answer: Answer,
}

/// The key that identifies an asset within one provider's answers, and the amount that this entry reports.
type AssetKey = ([String; 3], Decimal);

/// Keeps each asset that several household members own in only one member's answer, so that it is counted once. Only answers
/// from the same provider are compared, and they must be adjacent in `all`.
pub(super) fn dedup_joint_assets(all: &mut [MemberAnswer]) {
    for answers in all.chunk_by_mut(|one, next| one.provider == next.provider) {
        drop_ambiguous_fingerprints(answers);
        mark_other_owners(answers);
        let outflows = joint_outflows(answers);
        keep_largest(answers.iter_mut().map(|entry| &mut entry.answer.answers).collect(), joint_account_key);
        keep_outflows(answers, outflows);
        keep_largest(answers.iter_mut().map(|entry| &mut entry.answer.items).collect(), property_key);
    }
}

/// Clears the full-number hash (`number_mark`) of some accounts and items, so that they are matched by their last four
/// characters only. This applies when another asset has the same last four characters and no hash, because it could be any of
/// them.
fn drop_ambiguous_fingerprints(answers: &mut [MemberAnswer]) {
    let mut numbers = Vec::new();
    for Answer { answers, items, .. } in answers.iter_mut().map(|entry| &mut entry.answer) {
        numbers.extend(answers.iter_mut().map(|account| (&account.account_tail4, &mut account.number_mark)));
        numbers.extend(items.iter_mut().map(|item| (&item.number_tail4, &mut item.number_mark)));
    }
    let tails: BTreeSet<&String> = numbers.iter().filter(|(_, mark)| mark.is_none()).map(|(tail, _)| *tail).collect();
    for (_, mark) in numbers.into_iter().filter(|(tail, _)| tails.contains(tail)) {
        *mark = None;
    }
}

/// Returns the large outflows of joint accounts, each with its account key.
fn joint_outflows(answers: &[MemberAnswer]) -> Vec<([String; 3], Value)> {
    let accounts =
        answers.iter().flat_map(|entry| &entry.answer.answers).filter_map(|one| Some((joint_account_key(one)?.0, one)));
    accounts.flat_map(|(key, one)| one.large_outflows.iter().map(move |outflow| (key.clone(), outflow.clone()))).collect()
}

/// Adds each large outflow in `outflows` to the copy of its joint account that survived deduplication, unless it is already
/// there. A bank may list an outflow only under the owner who made it.
fn keep_outflows(answers: &mut [MemberAnswer], outflows: Vec<([String; 3], Value)>) {
    let mut kept = joint_outflows(answers);
    for one in outflows {
        let mut accounts = answers.iter_mut().flat_map(|entry| &mut entry.answer.answers);
        if !kept.contains(&one)
            && let Some(account) = accounts.find(|account| joint_account_key(account).is_some_and(|(key, _)| key == one.0))
        {
            account.large_outflows.push(one.1.clone());
            kept.push(one);
        }
    }
}

fn known_by(tail: &str, mark: Option<u8>) -> String {
    mark.map_or_else(|| tail.to_owned(), |mark| format!("{tail}/{mark}"))
}

/// Marks an account as joint if another member's answer marks the same account, because a bank may flag it for one owner
/// only. The amount must match too, since last digits can be equal by chance.
fn mark_other_owners(answers: &mut [MemberAnswer]) {
    let marked = |entry: &MemberAnswer| entry.answer.answers.iter().filter_map(joint_account_key).collect::<Vec<_>>();
    let all: Vec<AssetKey> = answers.iter().flat_map(marked).collect();
    for entry in answers {
        // If the same answer also has the marked account, this is a second deposit under the same card.
        let own = marked(entry);
        for account in entry.answer.answers.iter_mut().filter(|account| is_number(&account.account_tail4)) {
            let is_shared = account_key(account).is_some_and(|mark| all.contains(&mark) && !own.contains(&mark));
            account.joint |= is_shared;
        }
    }
}

fn joint_account_key(account: &Account) -> Option<AssetKey> {
    account_key(account).filter(|_| account.joint)
}

/// Returns the key that identifies a bank account across household members' answers, with its total value, or `None` if it has
/// no number. The key normally excludes the balance, because a correction or appeal may have updated only one owner's answer.
fn account_key(account: &Account) -> Option<AssetKey> {
    let tail = &account.account_tail4;
    if tail.is_empty() {
        return None;
    }
    let held: Decimal = account.amounts().filter(Decimal::is_sign_positive).sum();
    // If the last digits are masked, only the amount distinguishes two accounts.
    let number = if is_number(tail) { known_by(tail, account.number_mark) } else { format!("{tail} {held}") };
    Some(([number, account.account_type.clone(), account.currency.clone()], held))
}

/// Returns the key that identifies a house or vehicle across household members' answers, with a constant weight of 1. Returns
/// `None` for other items and for masked or filler numbers.
///
/// These items have no joint flag and their numbers often end alike, so the key includes name and value. Most vehicles are
/// listed as `小型轿车` (small car) without a value, so their `since` date replaces it.
fn property_key(item: &AssetItem) -> Option<AssetKey> {
    let detail = item.value.as_ref().or_else(|| item.since.as_ref().filter(|_| item.kind == "VEHICLE"));
    let key = || {
        [
            known_by(&item.number_tail4, item.number_mark),
            format!("{} {}", item.kind, item.name),
            detail.cloned().unwrap_or_default(),
        ]
    };
    let is_known = match item.kind.as_str() {
        "HOUSE" => is_number(&item.number_tail4),
        "VEHICLE" => is_number(&item.number_tail4) || is_plate(&item.number_tail4),
        _ => false,
    };
    is_known.then(|| (key(), Decimal::ONE))
}

/// Returns whether `tail`, the last four characters of a vehicle's number, looks like part of a licence plate: one or two
/// capital letters, and otherwise digits. Returns false if it contains `XX`, which providers use for masking.
fn is_plate(tail: &str) -> bool {
    let (capitals, digits) =
        (tail.bytes().filter(u8::is_ascii_uppercase).count(), tail.bytes().filter(u8::is_ascii_digit).count());
    matches!((capitals, digits), (1, 3) | (2, 2)) && !tail.contains("XX")
}

/// Returns whether `tail`, the last characters of an account or asset number, is a real number and not filler such as `****`,
/// `不详` or zeros. Three digits suffice, because deed numbers end in `号`.
fn is_number(tail: &str) -> bool {
    let digits = || tail.bytes().filter(u8::is_ascii_digit);
    digits().count() >= 3 && digits().any(|digit| digit != b'0')
}

/// Given one list of assets per household member, keeps each shared asset only in the list with the largest total for it.
/// Totals are compared because one card may have several deposits. Assets for which `key_of` returns `None` always stay.
fn keep_largest<T>(lists: Vec<&mut Vec<T>>, key_of: fn(&T) -> Option<AssetKey>) {
    let mut sums: BTreeMap<[String; 3], BTreeMap<usize, Decimal>> = BTreeMap::new();
    for (at, list) in lists.iter().enumerate() {
        for (key, amount) in list.iter().filter_map(key_of) {
            *sums.entry(key).or_default().entry(at).or_default() += amount;
        }
    }
    for (at, list) in lists.into_iter().enumerate() {
        list.retain(|one| {
            let totals = key_of(one).and_then(|(key, _)| sums.get(&key));
            let largest = totals.and_then(|totals| totals.iter().max_by_key(|(_, sum)| **sum));
            largest.is_none_or(|(index, _)| *index == at)
        });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Deduplicates answers that have these lists under `field`, each about a different member.
    fn deduplicated(field: &str, lists: &[(&str, Value)]) -> Vec<MemberAnswer> {
        let subject = json!({ "name": "王芳", "id_type": "01", "id_number": "220171197001010280" });
        let mut all = Vec::new();
        for (member, (provider, list)) in (0_i64..).zip(lists) {
            let answer = json!({ "query_no": "1", "subject": subject, "outcome": "FOUND", field: list });
            all.push(MemberAnswer { provider: (*provider).to_owned(), member, answer: serde_json::from_value(answer).unwrap() });
        }
        dedup_joint_assets(&mut all);
        all
    }

    /// Returns the amounts that remain after deduplication.
    fn remaining_amounts(field: &str, lists: &[(&str, Value)]) -> Vec<String> {
        let all = deduplicated(field, lists);
        let balances = all.iter().flat_map(|entry| &entry.answer.answers).filter_map(|account| account.balance.clone());
        balances.chain(all.iter().flat_map(|entry| &entry.answer.items).filter_map(|item| item.value.clone())).collect()
    }

    /// It must count once even after a correction about one owner.
    #[test]
    fn a_joint_account_counts_once() {
        let joint = |tail: &str, balance: &str| json!({ "account_tail4": tail, "balance": balance, "joint": true });
        let (both, own) = (joint("4567", "5"), json!({ "account_tail4": "4567", "balance": "1" }));
        let unmarked = |tail: &str| json!({ "account_tail4": tail, "balance": "5" });
        for (one, bank, other, expected) in [
            (json!([both]), "ICBC", json!([unmarked("4567")]), vec!["5"]),
            (json!([both]), "ICBC", json!([own]), vec!["5", "1"]),
            (json!([both, unmarked("4567")]), "ICBC", json!([both, unmarked("4567")]), vec!["5", "5", "5"]),
            (json!([unmarked("4567")]), "ICBC", json!([unmarked("4567")]), vec!["5", "5"]),
            (json!([joint("****", "5")]), "ICBC", json!([unmarked("****")]), vec!["5", "5"]),
            (json!([both, own]), "ICBC", json!([both, own]), vec!["1", "5", "1"]),
            (json!([joint("4567", "6")]), "ICBC", json!([both]), vec!["6"]),
            (json!([both]), "ICBC", json!([both, both]), vec!["5", "5"]),
            (json!([both]), "ABC", json!([both]), vec!["5", "5"]),
            (json!([joint("", "5")]), "ICBC", json!([joint("", "6")]), vec!["5", "6"]),
            (json!([joint("****", "5")]), "ICBC", json!([joint("****", "6")]), vec!["5", "6"]),
            (json!([joint("0000", "5")]), "ICBC", json!([joint("0000", "5")]), vec!["5"]),
        ] {
            assert_eq!(remaining_amounts("answers", &[("ICBC", one), (bank, other)]), expected);
        }
    }

    /// Two members may each share a different account with someone else.
    #[test]
    fn joint_accounts_with_only_equal_last_digits_both_count() {
        let joint = |mark: Option<u8>, balance: &str| {
            ("ICBC", json!([{ "account_tail4": "0001", "number_mark": mark, "balance": balance, "joint": true }]))
        };
        for (other, expected) in [(Some(8), vec!["6", "5"]), (Some(7), vec!["6"]), (None, vec!["6"])] {
            assert_eq!(remaining_amounts("answers", &[joint(Some(7), "6"), joint(other, "5")]), expected);
        }
    }

    /// Otherwise a second, undeclared flat would go unnoticed.
    #[test]
    fn houses_with_only_equal_last_digits_both_count() {
        let flat = |mark: u8| {
            let item = json!({ "kind": "HOUSE", "name": "住宅", "number_tail4": "0001", "number_mark": mark, "value": "9", "since": null });
            ("housing", json!([item]))
        };
        assert_eq!([8, 7].map(|other| remaining_amounts("items", &[flat(7), flat(other)]).len()), [2, 1]);
    }

    /// The outflow must survive when its entry is dropped as a duplicate.
    #[test]
    fn an_outflow_counts_once_under_any_owner() {
        let owner = |has: bool| {
            let outflows = Vec::from_iter(has.then(|| json!({ "date": "2017-03-01", "amount": "500000.00" })));
            ("ICBC", json!([{ "account_tail4": "4567", "balance": "5", "joint": true, "large_outflows": outflows }]))
        };
        for owners in [[true, false, false], [false, false, true], [true, true, false], [true; 3]] {
            let all = deduplicated("answers", &owners.map(owner));
            assert_eq!(
                all.iter().flat_map(|said| &said.answer.answers).flat_map(|one| &one.large_outflows).count(),
                1,
                "{owners:?}"
            );
        }
    }

    /// Otherwise spouses who declared their home would appear to have understated it.
    #[test]
    fn a_house_owned_by_two_members_counts_once() {
        let house =
            |value: &str| json!({ "kind": "HOUSE", "name": "住宅", "number_tail4": "345号", "value": value, "since": null });
        let lists = [("housing", json!([house("9")])), ("housing", json!([house("9"), house("7")]))];
        assert_eq!(remaining_amounts("items", &lists), ["9", "7"]);
        let unnumbered = json!([{ "kind": "HOUSE", "name": "住宅", "number_tail4": "不详", "value": "9", "since": null }]);
        assert_eq!(remaining_amounts("items", &[("housing", unnumbered.clone()), ("housing", unnumbered)]), ["9", "9"]);
        // The same applies to a car. Equal shares in a business both count.
        for (kind, expected) in [("VEHICLE", vec!["9"]), ("BUSINESS", vec!["9", "9"])] {
            let item = json!([{ "kind": kind, "name": "x", "number_tail4": "2345", "value": "9", "since": null }]);
            assert_eq!(remaining_amounts("items", &[("office", item.clone()), ("office", item)]), expected);
        }
    }

    /// A plate such as 吉A12AB3 identifies a car too.
    #[test]
    fn a_car_with_letters_in_its_plate_counts_once() {
        for (tail, count) in [("2AB3", 1), ("23AB", 1), ("000A", 1), ("XX12", 2), ("**12", 2), ("0000", 2), ("NULL", 2)] {
            let car = json!([{ "kind": "VEHICLE", "name": "小型轿车", "number_tail4": tail, "value": "9", "since": null }]);
            assert_eq!(remaining_amounts("items", &[("office", car.clone()), ("office", car)]).len(), count, "{tail}");
        }
    }

    /// Two plates may end in the same digits.
    #[test]
    fn distinguishes_cars_without_a_value_by_date() {
        let car = |since: &str| {
            let item = json!({ "kind": "VEHICLE", "name": "小型轿车", "number_tail4": "8888", "value": null, "since": since });
            property_key(&serde_json::from_value::<AssetItem>(item).unwrap()).unwrap()
        };
        assert_ne!(car("2015-03-01"), car("2016-08-09"));
    }
}
