//! Builds the body of a verification report from the providers' answers.

use std::collections::BTreeMap;

use rust_decimal::{Decimal, RoundingStrategy};
use serde_json::{Map, Value, json};

use super::joint_assets::{self, MemberAnswer};
use crate::{
    Subject,
    answer::{
        Answer,
        item::{DEATH, MONEY},
        max_value_in_yuan, stored,
    },
    providers::is_same_kind,
    repository::{QueryState, queries::ReportedQuery, requests::RequestDetails},
    storage::VerificationStore,
};
use db::Error;
use model::china::{codes::CodeLists, money};

/// The asset limit per person, as a multiple of the monthly assistance standard (assumed by the domain brief).
const LIMIT_IN_MONTHLY_STANDARDS: u32 = 24;

/// The totals of the assets found for one household.
#[derive(Default)]
struct HouseholdAssets {
    by_kind: BTreeMap<&'static str, Decimal>,
    /// Totals in foreign currencies, by currency.
    foreign: BTreeMap<String, Decimal>,
    mismatches: Vec<Value>,
    outflows: usize,
    by_bank: BTreeMap<String, [Decimal; 2]>,
    /// Items other than accounts, by kind: their count and their total known value.
    items: BTreeMap<String, (usize, Option<Decimal>)>,
}

/// Kinds that count towards the total in addition to bank assets. Provident funds, houses and incomes are reported but not
/// summed.
const FINANCIAL: [&str; 2] = ["SECURITY", "INSURANCE"];

impl HouseholdAssets {
    fn add(&mut self, provider: &str, member: i64, answer: &Answer) {
        if answer.outcome == "MISMATCH" {
            self.mismatches.push(json!({ "provider": provider, "member": member, "kind": "NAME_MISMATCH" }));
        }
        for item in &answer.items {
            if item.kind == DEATH {
                self.mismatches.push(json!({ "provider": provider, "member": member, "kind": "DECEASED" }));
            }
            // Clamp at zero, so that one business's debt does not offset another's value.
            let held =
                item.value.as_deref().and_then(|value| value.parse::<Decimal>().ok()).map(|value| value.max(Decimal::ZERO));
            match (item.kind.as_str(), held) {
                // A product that a bank lists by name counts like an account. A product stored without a value is only listed
                // as an item.
                ("DEPOSIT", Some(held)) => self.add_bank_amounts(provider, held, Decimal::ZERO),
                ("WEALTH", Some(held)) => self.add_bank_amounts(provider, Decimal::ZERO, held),
                (kind, _) => self.add_item(kind, held),
            }
        }
        for account in &answer.answers {
            self.outflows += account.large_outflows.len();
            // Answers stored before currencies were normalized may use the bank's own spelling.
            let currency = CodeLists::embedded().get("currency").and_then(|list| list.find(&account.currency));
            let currency = currency.map_or(account.currency.as_str(), |entry| &entry.code);
            // The limit applies to assets, so debt on one account does not offset another account.
            let held = |text: &str| text.parse::<Decimal>().ok().filter(Decimal::is_sign_positive);
            let amount = |text: &Option<String>| text.as_deref().and_then(held).unwrap_or(Decimal::ZERO);
            let (deposit, wealth) = (amount(&account.balance), amount(&account.wealth_value));
            if currency == "CNY" {
                self.add_bank_amounts(provider, deposit, wealth);
            } else {
                *self.foreign.entry(currency.to_owned()).or_default() += deposit + wealth;
            }
        }
    }

    fn add_bank_amounts(&mut self, provider: &str, deposit: Decimal, wealth: Decimal) {
        *self.by_kind.entry("DEPOSIT").or_default() += deposit;
        *self.by_kind.entry("WEALTH").or_default() += wealth;
        let bank = self.by_bank.entry(provider.to_owned()).or_default();
        bank[0] += deposit;
        bank[1] += wealth;
    }

    fn add_item(&mut self, kind: &str, value: Option<Decimal>) {
        let (count, worth) = self.items.entry(kind.to_owned()).or_default();
        *count += 1;
        if let Some(value) = value {
            *worth = Some(worth.unwrap_or_default() + value);
        }
    }

    fn total(&self) -> Decimal {
        let other_assets = FINANCIAL.iter().filter_map(|kind| self.items.get(*kind)?.1);
        self.by_kind.values().copied().chain(other_assets).sum()
    }

    /// Returns `{"currency": ..., "total": ...}` for each foreign currency in which the household's total is not zero. Totals
    /// are not converted to yuan.
    fn foreign_totals(&self) -> Vec<Value> {
        let held = self.foreign.iter().filter(|(_, sum)| !sum.is_zero());
        held.map(|(currency, sum)| json!({ "currency": currency, "total": format!("{sum:.2}") })).collect()
    }

    /// Returns an upper bound in yuan for the household's total at any exchange rate, or `None` if a holding such as precious
    /// metal has no bound.
    fn upper_bound(&self) -> Option<Decimal> {
        let mut held = self.foreign.iter().filter(|(_, sum)| !sum.is_zero());
        held.try_fold(self.total(), |total, (currency, sum)| Some(total + max_value_in_yuan(currency, *sum)?))
    }

    /// Returns one report entry per asset kind, with the amount that the providers found and the amount that the household
    /// `declared`.
    fn by_kind(&self, declared: &Value) -> Vec<Value> {
        let money = |amount: &Decimal| format!("{amount:.2}");
        let accounts =
            self.by_kind.iter().map(|(kind, sum)| json!({ "kind": kind, "found": money(sum), "declared": declared[*kind] }));
        let items = self.items.iter().map(|(kind, (count, worth))| {
            json!({ "kind": kind, "found": worth.as_ref().map(money), "count": count, "declared": declared[kind.as_str()] })
        });
        accounts.chain(items).collect()
    }
}

pub(super) fn compose(
    verifications: &VerificationStore,
    details: &RequestDetails,
    queries: &[&ReportedQuery],
) -> Result<Value, Error> {
    let members: Vec<Subject> = verifications.open(&details.encrypted_members)?;
    let mut declaration: Value = verifications.open(&details.encrypted_declaration)?;
    if let Some(declared) = declaration.get_mut("declared").and_then(Value::as_object_mut) {
        *declared = by_code(std::mem::take(declared));
    }
    let request: Value = serde_json::from_str(&details.kinds).unwrap_or_default();
    let (mut answers, mut missing) = (Vec::new(), BTreeMap::<String, Vec<Value>>::new());
    for query in queries {
        let (provider, member) = (query.provider.clone(), query.member);
        if query.is(QueryState::Answered) {
            let answer = stored::open(verifications, &query.encrypted_answer, &request["kinds"])?;
            if answer.outcome == "PARTIAL" {
                let detail = json!({ "member": member, "state": "ANSWERED", "code": "", "outcome": "PARTIAL" });
                missing.entry(provider.clone()).or_default().push(detail);
            }
            answers.push(MemberAnswer { provider, member, answer });
        } else {
            let detail = json!({ "member": member, "state": query.state, "code": query.fault });
            missing.entry(provider).or_default().push(detail);
        }
    }
    joint_assets::dedup_joint_assets(&mut answers);
    let mut found = HouseholdAssets::default();
    for member_answer in &answers {
        found.add(&member_answer.provider, member_answer.member, &member_answer.answer);
    }
    // Do not report zero for a kind that was not requested.
    found.by_kind.retain(|code, sum| !sum.is_zero() || is_asked(&request, code));
    let missing: Vec<Value> =
        missing.into_iter().map(|(provider, members)| json!({ "provider": provider, "queries": members })).collect();
    // A cancelled query means that the authorisation ended before the query was answered.
    let invalid = queries.iter().any(|query| query.is(QueryState::Cancelled));
    let limit = limit(&declaration).filter(|_| is_about_money(&request) || !found.total().is_zero());
    let member_count = Decimal::from(members.len().max(1));
    let per_capita = found.total() / member_count;
    let discrepancies = discrepancies(&found, &declaration);
    let so_far = match limit {
        // Without any answer there is no evidence either way.
        _ if answers.is_empty() => None,
        Some(limit) if per_capita > limit => Some("EXCEED"),
        _ if !discrepancies.is_empty() => Some("INCONSISTENT"),
        // The hub has no exchange rates, so it cannot decide.
        Some(limit) if found.upper_bound().is_none_or(|bound| bound / member_count > limit) => Some("PARTIAL"),
        // Without a monthly standard there is no limit to compare with.
        limit => limit.map(|_| "WITHIN"),
    };
    let money = |amount: &Decimal| format!("{amount:.2}");
    Ok(json!({
        "household": declaration["household"],
        "as_of": details.as_of,
        "members": members.len(),
        "result": if invalid { Some("INVALID") } else if missing.is_empty() { so_far } else { Some("PARTIAL") },
        "result_of_answers": so_far,
        "coverage": { "asked": queries.len(), "answered": answers.len(), "missing": missing },
        "by_kind": found.by_kind(&declaration["declared"]),
        "by_bank": found.by_bank.iter().map(|(bank, sums)| json!({ "provider": bank, "deposit_total": money(&sums[0]), "wealth_total": money(&sums[1]) })).collect::<Vec<_>>(),
        "total": money(&found.total()),
        "per_capita": money(&to_the_fen(per_capita)),
        "limit_per_capita": limit.as_ref().map(money),
        "foreign_currencies": found.foreign.keys().collect::<Vec<_>>(),
        "foreign_totals": found.foreign_totals(),
        "large_outflows": found.outflows,
        "discrepancies": discrepancies,
    }))
}

/// Rounds an amount in yuan to two decimals (fen), half up, as medical settlements and the reports of the econ-verify source
/// system do.
fn to_the_fen(amount: Decimal) -> Decimal {
    amount.round_dp_with_strategy(2, RoundingStrategy::MidpointAwayFromZero)
}

/// Returns whether a verification request asked for the data kind `code`, or has no list of kinds. `request` is the JSON in its
/// `kinds` column.
fn is_asked(request: &Value, code: &str) -> bool {
    request["kinds"].as_array().is_none_or(|asked| asked.iter().filter_map(Value::as_str).any(|kind| is_same_kind(kind, code)))
}

/// Returns whether a verification request asks for deposits, wealth products, securities or insurance. The asset limit applies
/// to money, so a request for vehicles alone cannot show that a household is within it.
fn is_about_money(request: &Value) -> bool {
    ["DEPOSIT", "WEALTH"].into_iter().chain(FINANCIAL).any(|code| is_asked(request, code))
}

/// Rekeys declared amounts by kind code, for example from `存款` to `DEPOSIT`, and adds up duplicates.
fn by_code(declared: Map<String, Value>) -> Map<String, Value> {
    let kinds = CodeLists::embedded().get("query_kind");
    let mut coded = Map::new();
    for (kind, value) in declared {
        let code = kinds.and_then(|kinds| kinds.find(&kind)).map_or(kind, |entry| entry.code.clone());
        let both = coded.get(&code).and_then(amount).zip(amount(&value));
        coded.insert(code, both.map_or(value, |(one, other)| format!("{:.2}", one + other).into()));
    }
    coded
}

fn limit(declaration: &Value) -> Option<Decimal> {
    // Systems send 0 for an unknown value.
    Some(
        amount(&declaration["standard_month"]).filter(|standard| !standard.is_zero())?
            * Decimal::from(LIMIT_IN_MONTHLY_STANDARDS),
    )
}

/// Parses a JSON string with a user-entered amount in yuan, such as `1,480.5`, or returns `None` if it is invalid. Whitespace
/// is ignored, because stored requests may contain `1, 480`, although new requests reject it.
fn amount(value: &Value) -> Option<Decimal> {
    money::yuan(&value.as_str()?.replace(char::is_whitespace, "")).ok()?.parse().ok()
}

/// Lists the assets that the household's `declaration` omits or understates, and the name mismatches and deaths that providers
/// reported. Assets are compared only if the household declared at least one kind.
fn discrepancies(found: &HouseholdAssets, declaration: &Value) -> Vec<Value> {
    let mut list = found.mismatches.clone();
    let Some(declared) = declaration["declared"].as_object().filter(|declared| !declared.is_empty()) else { return list };
    for (kind, sum) in &found.by_kind {
        match declared.get(*kind).and_then(amount) {
            None if *sum > Decimal::ZERO => list.push(json!({ "kind": "UNDECLARED_ASSET", "asset": kind })),
            Some(declared_amount) if *sum > declared_amount => list.push(json!({ "kind": "UNDERSTATED", "asset": kind })),
            _ => {}
        }
    }
    for (kind, (_, worth)) in found.items.iter().filter(|(kind, _)| *kind != DEATH) {
        let declared_amount = declared.get(kind).and_then(amount).unwrap_or_default();
        if worth.is_some_and(|worth| worth.is_zero()) && MONEY.contains(&kind.as_str()) {
            // An empty brokerage or fund account, or a wage of 0.00, need not be declared, just like an empty bank account.
        } else if declared_amount.is_zero() {
            list.push(json!({ "kind": "UNDECLARED_ASSET", "asset": kind }));
        } else if worth.is_some_and(|worth| worth > declared_amount) {
            list.push(json!({ "kind": "UNDERSTATED", "asset": kind }));
        }
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_declared_kinds_by_name_and_ignores_empty_accounts() {
        let declared = json!({ "存款": "300", "deposit": "200.00" });
        let declaration = json!({ "declared": by_code(declared.as_object().unwrap().clone()) });
        let items = [("SECURITY", Some(Decimal::ZERO)), ("FUND", Some(Decimal::ZERO)), ("VEHICLE", None)]
            .map(|(kind, worth)| (kind.to_owned(), (1, worth)));
        let found =
            HouseholdAssets { by_kind: [("DEPOSIT", 500.into())].into(), items: items.into(), ..HouseholdAssets::default() };
        assert_eq!(discrepancies(&found, &declaration), [json!({ "kind": "UNDECLARED_ASSET", "asset": "VEHICLE" })]);
    }

    #[test]
    fn one_fen_more_than_declared_is_understated() {
        let items = [("HOUSE".to_owned(), (1, Some(Decimal::from(500))))];
        let found =
            HouseholdAssets { by_kind: [("DEPOSIT", 500.into())].into(), items: items.into(), ..HouseholdAssets::default() };
        let check = |declared: &str| discrepancies(&found, &json!({ "declared": { "DEPOSIT": declared, "HOUSE": declared } }));
        assert!(check("500.00").is_empty());
        assert_eq!(check("499.99"), ["DEPOSIT", "HOUSE"].map(|asset| json!({ "kind": "UNDERSTATED", "asset": asset })));
    }

    /// 23,040.01 yuan for two persons exceeds the limit of 11,520.00, so it must not be shown as 11,520.00 each.
    #[test]
    fn rounds_half_a_fen_up() {
        assert_eq!(to_the_fen(Decimal::new(2_304_001, 2) / Decimal::TWO).to_string(), "11520.01");
    }

    /// Treating it as undeclared would make the household `INCONSISTENT`.
    #[test]
    fn parses_declared_amounts_stored_in_format_1() {
        let found = HouseholdAssets { by_kind: [("DEPOSIT", 1200.into())].into(), ..HouseholdAssets::default() };
        for declared in ["1, 200", "1 200"] {
            assert!(discrepancies(&found, &json!({ "declared": { "DEPOSIT": declared } })).is_empty(), "{declared}");
        }
    }

    /// Format 1 has such answers, and the next report version reads them again.
    #[test]
    fn a_stored_product_without_a_value_still_counts_as_an_asset() {
        let subject = json!({ "name": "王芳", "id_type": "01", "id_number": "220171197001010280" });
        let item = json!({ "kind": "WEALTH", "name": "稳利", "number_tail4": "", "value": null, "since": null });
        let answer = json!({ "query_no": "1", "subject": subject, "outcome": "FOUND", "items": [item] });
        let mut found = HouseholdAssets::default();
        found.add("ICBC", 0, &serde_json::from_value(answer).unwrap());
        let declaration = json!({ "declared": { "DEPOSIT": "1.00" } });
        assert_eq!(discrepancies(&found, &declaration), [json!({ "kind": "UNDECLARED_ASSET", "asset": "WEALTH" })]);
    }

    #[test]
    fn a_debt_does_not_offset_assets() {
        let answer = |accounts: Value| -> Answer {
            let subject = json!({ "name": "王芳", "id_type": "01", "id_number": "220171197001010280" });
            serde_json::from_value(json!({ "query_no": "1", "subject": subject, "outcome": "FOUND", "answers": accounts }))
                .unwrap()
        };
        let mut found = HouseholdAssets::default();
        found.add("ABC", 0, &answer(json!([{ "balance": "2500.00" }, { "balance": "-2400.00" }])));
        assert_eq!((found.total(), found.by_bank["ABC"][0]), (Decimal::from(2500), Decimal::from(2500)));
    }
}
