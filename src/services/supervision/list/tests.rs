//! Orders, searches and sums over one store of alerts.

use std::collections::BTreeMap;

use super::{order::value, *};
use crate::actions::AlertTask;

/// Sixty alerts: their severities, rules, places and officers repeat, and every tenth has a day of its own.
async fn sixty() -> (tempfile::TempDir, Store) {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    for number in 0..60_i64 {
        let sql = "INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, \
                   evidence, amount, at, changed_at, reason, officer, due_on) VALUES ($1, $2, $3, '', 'open', '', '', 's', '', $4, '', '', \
                   '[]', $5, $6, 0, '', $7, $8)";
        let place = usize::try_from(number).unwrap();
        let args = [
            format!("{:02}", number * 7 % 60).into(),
            ["R1", "R2", "R1", "R3"][place % 4].into(),
            ["high", "medium", "low"][place % 3].into(),
            format!("2201{:02}000000", number % 5).into(),
            (number % 5 * 100).into(),
            (1_500_000_000_000 + number / 2 * 40_000_000).into(),
            ["", "li.wei"][usize::from(number % 9 == 0)].into(),
            format!("2017-07-{:02}", 14 + number / 6).into(),
        ];
        store.write(sql, &args).await.unwrap();
    }
    (folder, store)
}

fn ids(tasks: &[AlertTask]) -> Vec<&str> {
    tasks.iter().map(|task| task.id.as_str()).collect()
}

#[tokio::test]
async fn pages_make_up_the_whole_list_in_every_order() {
    let (_folder, store) = sixty().await;
    let choice = AlertFilter::open("2201");
    let sums = choice.sums(&store).await.unwrap();
    assert_eq!(sums.iter().map(|sum| sum.alerts).sum::<i64>(), 60);
    for column in
        [None, Some(SortColumn::Rule), Some(SortColumn::Severity), Some(SortColumn::Division), Some(SortColumn::Officer)]
    {
        let mut names = BTreeMap::new();
        for task in choice.page(&store, AlertOrder::LastDay, false, 0..60).await.unwrap() {
            *names.entry(column.map_or(String::new(), |column| value(&task, column).to_owned())).or_default() += 1;
        }
        if let Some(column @ (SortColumn::Division | SortColumn::Officer)) = column {
            let told = choice.value_counts(&store, column).await.unwrap();
            assert!(told.iter().all(|(name, count)| names[name] == *count), "{told:?}");
        }
        let names: Vec<(String, i64)> = names.into_iter().collect();
        let orders = column
            .map_or_else(|| vec![AlertOrder::LastDay, AlertOrder::Amount], |column| vec![AlertOrder::Names(column, &names)]);
        for order in orders {
            let all = choice.page(&store, order, false, 0..60).await.unwrap();
            assert_eq!(all.len(), 60, "{order:?}");
            for from in [0, 7, 20, 50] {
                let to = (from + 20).min(60);
                let page = choice.page(&store, order, false, from..to).await.unwrap();
                assert_eq!(ids(&page), ids(&all[from..to]), "{order:?} {from}");
                let mut back = choice.page(&store, order, true, 60 - to..60 - from).await.unwrap();
                back.reverse();
                assert_eq!(ids(&back), ids(&all[from..to]), "{order:?} from the end, {from}");
            }
            if let Some(column) = column {
                let mut values: Vec<&str> = all.iter().map(|task| value(task, column)).collect();
                values.dedup();
                assert_eq!(values, names.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>(), "{column:?}");
            }
        }
    }
}

#[tokio::test]
async fn a_word_is_found_where_it_stands() {
    let (_folder, store) = sixty().await;
    let count = async |found: SearchMatches| {
        let choice = AlertFilter::open("22");
        let all = choice.search_ids(&store, &found).await.unwrap();
        assert_eq!(AlertFilter::open("").search_ids(&store, &found).await.unwrap(), all);
        assert_eq!(ids(&super::tasks(&store, &all).await.unwrap()), all);
        all.len()
    };
    let texts = |text: &str| vec![text.to_owned()];
    assert_eq!(count(SearchMatches::default()).await, 0, "found nowhere");
    assert_eq!(count(SearchMatches { rules: texts("R1"), ..SearchMatches::default() }).await, 30);
    assert_eq!(count(SearchMatches { rules: texts("R1"), severities: texts("high"), ..SearchMatches::default() }).await, 40);
    assert_eq!(count(SearchMatches { divisions: texts("220101"), ..SearchMatches::default() }).await, 12);
    assert_eq!(
        count(SearchMatches { divisions: ["2201", "220102", "2202"].map(str::to_owned).to_vec(), ..SearchMatches::default() })
            .await,
        60
    );
    assert_eq!(count(SearchMatches { divisions: texts("220101001"), ..SearchMatches::default() }).await, 0);
    assert_eq!(count(SearchMatches { officers: texts("li.wei"), ..SearchMatches::default() }).await, 7);
    assert_eq!(count(SearchMatches { due: "2017-07-14".to_owned(), ..SearchMatches::default() }).await, 6);
    assert_eq!(count(SearchMatches { amount: Some((400, 500)), ..SearchMatches::default() }).await, 12);
    assert_eq!(
        count(SearchMatches { due: "2017-07".to_owned(), officers: texts("li.wei"), ..SearchMatches::default() }).await,
        60
    );
    assert!(AlertFilter { rule: "R4".to_owned(), ..AlertFilter::open("") }.sums(&store).await.unwrap().is_empty());
    assert_eq!(AlertFilter::open("").count_due(&store, "2017-07-15").await.unwrap(), 12);
    let sums = AlertFilter::open("220101").sums(&store).await.unwrap();
    assert_eq!(sums.iter().map(|sum| (sum.alerts, sum.amount)).fold((0, 0), |a, b| (a.0 + b.0, a.1 + b.1)), (12, 1_200));
}

/// A county could not end the alerts of its prefecture, and they stayed at the top of its desk.
#[tokio::test]
async fn the_work_of_an_office_is_without_that_of_those_above() {
    let (_folder, store) = sixty().await;
    // Of the twelve in 220101.
    for (id, owner, handed) in [("07", "220100000000", ""), ("42", "220100000000", "220101001"), ("17", "220000000000", "")] {
        let sql = "UPDATE alert SET owner = $2, handed = $3 WHERE id = $1";
        store.write(sql, &[id.into(), owner.into(), handed.into()]).await.unwrap();
    }
    for (division, listed, own) in [("", 60, 60), ("2201", 60, 59), ("220101", 12, 10), ("220101001", 1, 1)] {
        for (is_own_work, count) in [(false, listed), (true, own)] {
            let choice = AlertFilter { is_own_work, ..AlertFilter::open(division) };
            assert_eq!(choice.count_due(&store, "2017-12-31").await.unwrap(), count, "{division} {is_own_work}");
        }
    }
}

/// Each page of a township, and each sorted one of a county, went through the alerts of the province.
#[tokio::test]
async fn an_office_within_a_county_looks_at_the_alerts_of_that_county() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    for (division, counts) in [("220101", false), ("220101001", false), ("220101001", true)] {
        let (condition, args) = AlertFilter::open(division).condition(counts);
        let plan = store.read(&format!("EXPLAIN QUERY PLAN SELECT id FROM alert WHERE {condition}"), &args).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).ends_with("(state=? AND division>? AND division<?)")), "{condition}");
    }
}

/// The sums of a prefecture read each of its closed alerts.
#[tokio::test]
async fn the_sums_of_a_division_are_in_its_index() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let (condition, args) = AlertFilter { state: "closed".to_owned(), ..AlertFilter::open("2201") }.condition(true);
    let sql = format!("EXPLAIN QUERY PLAN SELECT SUM(amount) FROM alert WHERE {condition} GROUP BY state, rule, severity");
    let plan = store.read(&sql, &args).await.unwrap();
    assert!(plan.iter().any(|step| step.str(3).contains("COVERING INDEX alert_place")));
}

/// Places with few alerts, and a rule or severity with few, were looked for among all alerts of the state.
#[tokio::test]
async fn what_is_rare_is_found_by_its_index() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let (choice, places) = (AlertFilter::open(""), ["220101000000", "220102000000"]);
    let sorted = |column, names: &[&str]| choice.statement(["due_on", "at", "id"], false, 0..50, Some((column, names, 50)));
    let word = |found: SearchMatches| choice.search_sql(store.backend(), &found).unwrap();
    let texts = |text: &str| vec![text.to_owned()];
    for ((sql, args), by) in [
        (sorted(SortColumn::Division, &places), "(state=? AND division=?)"),
        (sorted(SortColumn::Division, &places[..1]), "(state=? AND division=?)"),
        (sorted(SortColumn::Rule, &["R1", "R2"]), "(state=? AND rule=?)"),
        (sorted(SortColumn::Rule, &["R1"]), "(state=? AND rule=?)"),
        (word(SearchMatches { divisions: texts("2201"), ..SearchMatches::default() }), "(state=? AND division=?)"),
        (word(SearchMatches { rules: texts("R1"), ..SearchMatches::default() }), "(state=? AND rule=?)"),
        (word(SearchMatches { severities: texts("low"), ..SearchMatches::default() }), "(state=? AND rule=? AND severity=?)"),
    ] {
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {sql}"), &args).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).ends_with(by)), "{sql}");
    }
}

/// A word with places all over the province shows an office its own alerts, and costs it the divisions of its county.
#[tokio::test]
async fn a_word_is_looked_for_within_the_division() {
    let (_folder, store) = sixty().await;
    store.write("UPDATE alert SET handed = '220101001' WHERE id = '42'", &[]).await.unwrap();
    let places = SearchMatches { divisions: ["2201", "220102", "2202"].map(str::to_owned).to_vec(), ..SearchMatches::default() };
    let rules = SearchMatches { rules: ["R1", "R2", "R3"].map(str::to_owned).to_vec(), ..SearchMatches::default() };
    for (division, count) in [("", 60), ("2201", 60), ("2202", 0), ("2203", 0), ("220101", 12), ("220101001", 1)] {
        for found in [&places, &rules] {
            assert_eq!(AlertFilter::open(division).search_ids(&store, found).await.unwrap().len(), count, "{division} {found:?}");
        }
    }
    let (_, args) = AlertFilter::open("220101001").search_sql(store.backend(), &places).unwrap();
    std::assert_matches!(&args[0], Arg::Text(rows) if rows == r#"[["division","220101000000","220101999999"]]"#, "{args:?}");
}
