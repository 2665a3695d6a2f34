//! Selects the alerts for the list page: sorting, pagination and text search.

use std::collections::BTreeMap;

use crate::{
    Console,
    i18n::{Lang, localized_term},
    typed_input::normalize_input,
    view::division_name,
    viewer::Viewer,
};
use disaster::stem;
use model::china::{division, money, text::visible_text};
use supervision::{actions::AlertTask, list};
use versions::repository::alert_list::{AlertFilter, AlertOrder, SearchMatches, SortColumn};

/// The most words of a search that are used.
const MAX_WORDS: usize = 5;
/// Severity levels in sort order, most severe first.
const SEVERITIES: [&str; 3] = ["high", "medium", "low"];

/// Returns the supervision alerts on the table page that the viewer requested, and the total number that match. If the viewer
/// both searches and sorts, returns all matches with `None` as the count, for the caller to sort.
pub(super) async fn select_alerts(
    console: &Console,
    viewer: &Viewer,
    filter: &AlertFilter,
) -> Result<(Vec<AlertTask>, Option<usize>), db::Error> {
    let (lang, store, params) = (viewer.lang, &console.hub.store, viewer.table_params.of(0));
    if !params.find.is_empty() {
        let mut terms = Vec::new();
        for word in params.find.split_whitespace().take(MAX_WORDS) {
            terms.push(search_filters(console, lang, word).await?);
        }
        let last = terms.pop().unwrap_or_default();
        let ids = AlertFilter { terms, ..filter.clone() }.search_ids(store, &last).await?;
        if params.column.is_some() {
            return Ok((list::tasks(store, &ids).await?, None));
        }
        let page = ids.get(params.row_range(ids.len())).unwrap_or_default();
        return Ok((list::tasks(store, page).await?, Some(ids.len())));
    }
    let sums = console.sums(filter).await?;
    let all = sums.iter().map(|sum| sum.alerts).sum::<i64>();
    let rows = params.row_range(usize::try_from(all).unwrap_or_default());
    let order = match params.column {
        Some(0) => SortColumn::Severity,
        Some(1) => SortColumn::Rule,
        Some(3) => SortColumn::Division,
        Some(6) => SortColumn::Officer,
        column => {
            let order = if column == Some(4) { AlertOrder::Amount } else { AlertOrder::DueDate };
            return Ok((filter.page(store, order, params.descending, rows).await?, usize::try_from(all).ok()));
        }
    };
    let mut names: BTreeMap<String, i64> = BTreeMap::new();
    match order {
        SortColumn::Severity => sums.iter().for_each(|sum| *names.entry(sum.severity.clone()).or_default() += sum.alerts),
        SortColumn::Rule => sums.iter().for_each(|sum| *names.entry(sum.rule.clone()).or_default() += sum.alerts),
        SortColumn::Division | SortColumn::Officer => {
            let cached = if order == SortColumn::Division { console.alerts_by_division(filter).await? } else { None };
            names.extend(match cached {
                Some(cached) => cached,
                None => filter.value_counts(store, order).await?,
            });
            // The remaining alerts are unassigned.
            let others = all - names.values().sum::<i64>();
            *names.entry(String::new()).or_default() += others.max(0);
        }
    }
    let mut names: Vec<(String, i64)> = names.into_iter().collect();
    names.sort_by_cached_key(|(name, _)| match order {
        SortColumn::Severity => (SEVERITIES.iter().position(|severity| severity == name), String::new()),
        SortColumn::Rule => (None, console.rule(lang, name)),
        SortColumn::Division => (None, division_name(name)),
        SortColumn::Officer => (None, name.clone()),
    });
    Ok((filter.page(store, AlertOrder::Names(order, &names), params.descending, rows).await?, usize::try_from(all).ok()))
}

/// Translates a search term into the rules, severities, divisions, officers, due date and amount that it matches in the alert
/// list. Person names are not searched.
async fn search_filters(console: &Console, lang: Lang, term: &str) -> Result<SearchMatches, db::Error> {
    let lower = normalize_input(term).to_lowercase();
    let has = |text: &str| normalize_input(text).to_lowercase().contains(&lower);
    let accounts = crate::repository::accounts::names(&console.hub.store).await?;
    let is_day = lower.len() >= "2017".len() && lower.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
    let severities = SEVERITIES.iter().filter(|severity| has(&self::localized_term(lang, severity)));
    Ok(SearchMatches {
        rules: console.rules_matching(lang, &has),
        severities: severities.map(|severity| (*severity).to_owned()).collect(),
        divisions: divisions_matching(term),
        officers: accounts.into_iter().filter(|name| has(name)).collect(),
        due: if is_day { lower.clone() } else { String::new() },
        amount: amount(&lower),
    })
}

/// Returns the code prefixes of the divisions whose display name contains `term`.
fn divisions_matching(term: &str) -> Vec<String> {
    // Do not use `normalize_input`, because division names contain full-width brackets.
    let term: String = visible_text(term).chars().filter(|c| !c.is_whitespace()).collect();
    let term = term.as_str();
    // A display name includes the parent divisions. If a parent matches, its prefix covers the children.
    let is_in = |code: u64| division_name(&format!("{code:012}")).contains(term);
    // Otherwise the term must overlap the division's own name. Checking that first avoids building ten thousand village
    // names.
    let touches = |name: &str| name.contains(term) || name.starts_with(|first| term.contains(first));
    let candidates = division::all().into_iter().filter(|one| one.level >= 2 && touches(one.name));
    let highest = candidates.filter(|one| is_in(one.code) && (one.level == 2 || !is_in(one.parent)));
    highest.map(|one| stem(&format!("{:012}", one.code)).to_owned()).collect()
}

/// Parses a search term in yuan as a half-open range of amounts in fen (0.01 yuan). A whole number matches any decimals, so `5`
/// gives `(500, 600)`. Returns `None` if the term is not an amount.
fn amount(term: &str) -> Option<(i64, i64)> {
    let fen: i64 = money::yuan(term).ok()?.replace('.', "").parse().ok()?;
    Some((fen, fen + if term.contains('.') { 1 } else { 100 }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A village's alerts must be found by the name that the list shows for them.
    #[test]
    fn division_is_found_by_any_part_of_its_name() {
        for one in division::all().into_iter().filter(|one| one.level >= 2).step_by(211) {
            let code = format!("{:012}", one.code);
            let name: Vec<char> = division_name(&code).chars().collect();
            for term in [&name[..], &name[1..], &name[..name.len() - 1], &name[name.len() - 2..]].map(String::from_iter) {
                assert!(divisions_matching(&term).iter().any(|digits| code.starts_with(digits)), "{term}");
            }
        }
        assert_eq!(divisions_matching("长春市南关区"), ["220102"]);
        assert_eq!(divisions_matching("鸿城街道办事处伊水").iter().map(String::len).collect::<Vec<_>>(), [12]);
        assert_eq!(divisions_matching("长春市 南关区\u{200b}"), ["220102"]);
        assert!(divisions_matching("R1").is_empty());
    }
}
