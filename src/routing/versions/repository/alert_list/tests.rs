//! Tests of sorting, searching and totals on one set of alerts.

use std::collections::BTreeMap;

use super::*;

/// Creates sixty alerts with repeating severities, rules, divisions and officers, and ten different due dates.
async fn sixty() -> (tempfile::TempDir, Store) {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    for number in 0..60_i64 {
        let sql = "INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, \
                   evidence, amount, at, changed_at, reason, officer, due_on) VALUES ($1, $2, $3, '', 'open', '', '', 's', '', $4, '', '', \
                   '[]', $5, $6, 0, '', $7, $8)";
        let index = usize::try_from(number).unwrap();
        let args = [
            format!("{:02}", number * 7 % 60).into(),
            ["R1", "R2", "R1", "R3"][index % 4].into(),
            ["high", "medium", "low"][index % 3].into(),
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
async fn pages_add_up_to_the_whole_list_in_every_order() {
    let (_folder, store) = sixty().await;
    let filter = AlertFilter::open("2201");
    let sums = filter.sums(&store).await.unwrap();
    assert_eq!(sums.iter().map(|sum| sum.alerts).sum::<i64>(), 60);
    for column in
        [None, Some(SortColumn::Rule), Some(SortColumn::Severity), Some(SortColumn::Division), Some(SortColumn::Officer)]
    {
        let mut names = BTreeMap::new();
        for task in filter.page(&store, AlertOrder::DueDate, false, 0..60).await.unwrap() {
            *names.entry(column.map_or(String::new(), |column| value(&task, column).to_owned())).or_default() += 1;
        }
        if let Some(column @ (SortColumn::Division | SortColumn::Officer)) = column {
            let counts = filter.value_counts(&store, column).await.unwrap();
            assert!(counts.iter().all(|(name, count)| names[name] == *count), "{counts:?}");
        }
        let names: Vec<(String, i64)> = names.into_iter().collect();
        let orders = column
            .map_or_else(|| vec![AlertOrder::DueDate, AlertOrder::Amount], |column| vec![AlertOrder::Names(column, &names)]);
        for order in orders {
            let all = filter.page(&store, order, false, 0..60).await.unwrap();
            assert_eq!(all.len(), 60, "{order:?}");
            for from in [0, 7, 20, 50] {
                let to = (from + 20).min(60);
                let page = filter.page(&store, order, false, from..to).await.unwrap();
                assert_eq!(ids(&page), ids(&all[from..to]), "{order:?} {from}");
                let mut back = filter.page(&store, order, true, 60 - to..60 - from).await.unwrap();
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
async fn searches_each_field() {
    let (_folder, store) = sixty().await;
    let count = async |found: SearchMatches| {
        let filter = AlertFilter::open("22");
        let all = filter.search_ids(&store, &found).await.unwrap();
        assert_eq!(AlertFilter::open("").search_ids(&store, &found).await.unwrap(), all);
        assert_eq!(ids(&super::tasks(&store, &all).await.unwrap()), all);
        all.len()
    };
    let texts = |text: &str| vec![text.to_owned()];
    assert_eq!(count(SearchMatches::default()).await, 0, "no field matches");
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

/// A county cannot close its prefecture's alerts, so they must not fill its work list.
#[tokio::test]
async fn own_work_excludes_alerts_of_higher_offices() {
    let (_folder, store) = sixty().await;
    // Three of the twelve alerts in 220101.
    for (id, owner, handed) in [("07", "220100000000", ""), ("42", "220100000000", "220101001"), ("17", "220000000000", "")] {
        let sql = "UPDATE alert SET owner = $2, handed = $3 WHERE id = $1";
        store.write(sql, &[id.into(), owner.into(), handed.into()]).await.unwrap();
    }
    for (division, listed, own) in [("", 60, 60), ("2201", 60, 59), ("220101", 12, 10), ("220101001", 1, 1)] {
        for (is_own_work, count) in [(false, listed), (true, own)] {
            let filter = AlertFilter { is_own_work, ..AlertFilter::open(division) };
            assert_eq!(filter.count_due(&store, "2017-12-31").await.unwrap(), count, "{division} {is_own_work}");
        }
    }
}

/// A township's or county's page must not scan the alerts of the whole province.
#[tokio::test]
async fn queries_within_a_county_use_the_division_index() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    for (division, counts) in [("220101", false), ("220101001", false), ("220101001", true)] {
        let (condition, args) = AlertFilter::open(division).condition(counts);
        let plan = store.read(&format!("EXPLAIN QUERY PLAN SELECT id FROM alert WHERE {condition}"), &args).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).ends_with("(state=? AND division>? AND division<?)")), "{condition}");
    }
}

#[tokio::test]
async fn division_totals_use_a_covering_index() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let (condition, args) = AlertFilter { state: "closed".to_owned(), ..AlertFilter::open("2201") }.condition(true);
    let sql = format!("EXPLAIN QUERY PLAN SELECT SUM(amount) FROM alert WHERE {condition} GROUP BY state, rule, severity");
    let plan = store.read(&sql, &args).await.unwrap();
    assert!(plan.iter().any(|step| step.str(3).contains("COVERING INDEX alert_place")));
}

/// A division, rule or severity with few alerts must not cause a scan of all alerts in that state.
#[tokio::test]
async fn rare_values_are_found_by_their_index() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let (filter, divisions) = (AlertFilter::open(""), ["220101000000", "220102000000"]);
    let sorted = |column, names: &[&str]| filter.statement(["due_on", "at", "id"], false, 0..50, Some((column, names, 50)));
    let search = |found: SearchMatches| filter.search_sql(store.backend(), &found).unwrap();
    let texts = |text: &str| vec![text.to_owned()];
    for ((sql, args), by) in [
        (sorted(SortColumn::Division, &divisions), "(state=? AND division=?)"),
        (sorted(SortColumn::Division, &divisions[..1]), "(state=? AND division=?)"),
        (sorted(SortColumn::Rule, &["R1", "R2"]), "(state=? AND rule=?)"),
        (sorted(SortColumn::Rule, &["R1"]), "(state=? AND rule=?)"),
        (search(SearchMatches { divisions: texts("2201"), ..SearchMatches::default() }), "(state=? AND division=?)"),
        (search(SearchMatches { rules: texts("R1"), ..SearchMatches::default() }), "(state=? AND rule=?)"),
        (search(SearchMatches { severities: texts("low"), ..SearchMatches::default() }), "(state=? AND rule=? AND severity=?)"),
    ] {
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {sql}"), &args).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).ends_with(by)), "{sql}");
    }
}

/// A term that matches divisions across the province returns only the office's own alerts, and searches only its county.
#[tokio::test]
async fn search_is_limited_to_the_division() {
    let (_folder, store) = sixty().await;
    store.write("UPDATE alert SET handed = '220101001' WHERE id = '42'", &[]).await.unwrap();
    let divisions =
        SearchMatches { divisions: ["2201", "220102", "2202"].map(str::to_owned).to_vec(), ..SearchMatches::default() };
    let rules = SearchMatches { rules: ["R1", "R2", "R3"].map(str::to_owned).to_vec(), ..SearchMatches::default() };
    for (division, count) in [("", 60), ("2201", 60), ("2202", 0), ("2203", 0), ("220101", 12), ("220101001", 1)] {
        for found in [&divisions, &rules] {
            assert_eq!(AlertFilter::open(division).search_ids(&store, found).await.unwrap().len(), count, "{division} {found:?}");
        }
    }
    let (_, args) = AlertFilter::open("220101001").search_sql(store.backend(), &divisions).unwrap();
    std::assert_matches!(&args[0], Arg::Text(rows) if rows == r#"[["division","220101000000","220101999999"]]"#, "{args:?}");
}
