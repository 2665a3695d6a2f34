//! Looks up items other than records by their number: verifications, alerts, disputes, disasters and disaster reports. Every
//! lookup uses an index and returns only items that the viewer may open.

use crate::{
    i18n::Lang,
    view::{Cell, division_name},
    viewer::Viewer,
};
use db::{Error, Store};

/// A search result that links to an item's page.
#[derive(Debug)]
pub(super) struct NumberMatch {
    pub kind: &'static str,
    /// The item's division code, or empty if it spans several divisions.
    pub division: String,
    pub href: String,
}

impl NumberMatch {
    pub fn heads(lang: Lang) -> [&'static str; 3] {
        [lang.t("类别", "kind"), lang.t("行政区划", "division"), lang.t("操作", "open")]
    }

    pub fn row(&self, lang: Lang) -> Vec<Cell> {
        let division_label = if self.division.is_empty() { String::new() } else { division_name(&self.division) };
        vec![self.kind.into(), division_label.into(), Cell::link(lang.t("查看", "Open"), self.href.as_str())]
    }
}

/// Returns links to the household verifications, alerts, disputes, disasters and disaster reports that `number` identifies and
/// the viewer may see.
pub(super) async fn find(store: &Store, viewer: &Viewer, number: &str) -> Result<Vec<NumberMatch>, Error> {
    let (lang, mut found) = (viewer.lang, Vec::new());
    let request = number.rsplit_once("-R").map_or(number, |(request, _)| request);
    for request in verification::repository::requests::find_by_any_number(store, number, request).await? {
        if viewer.sees(&request.division) {
            let (kind, href) = (lang.t("家庭经济状况核对", "verification"), format!("/console/checks/{}", request.request_no));
            found.push(NumberMatch { kind, division: request.division, href });
        }
    }
    if let Some(alert) = versions::repository::facts::alert_divisions(store, number).await?
        && (viewer.sees(&alert.division) || viewer.sees(&alert.delegated_to))
    {
        let href = format!("/console/alerts/{}", alert.id);
        found.push(NumberMatch { kind: lang.t("监管预警", "alert"), division: alert.division, href });
    }
    if let Some(division) = disputes::division_of_dispute(store, number).await?
        && viewer.sees(&division)
    {
        found
            .push(NumberMatch { kind: lang.t("数据更正", "dispute"), division, href: format!("/console/disputes/{number}") });
    }
    for report in disaster::report_locations(store, number).await? {
        if viewer.sees(&report.division) {
            let href = format!("/console/disasters/{}", report.path);
            found.push(NumberMatch { kind: lang.t("灾情报告", "disaster report"), division: report.division, href });
        }
    }
    let event = disaster::merge_target(store, number).await?;
    if !disaster::load(store, &event, &viewer.division).await?.is_empty() {
        let href = format!("/console/disasters/{event}");
        found.push(NumberMatch { kind: lang.t("灾情", "disaster"), division: String::new(), href });
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: [&str; 5] = [
        "INSERT INTO verification (request_no, authorisation, purpose, division, operator, asked_by, as_of, kinds, members, declared, \
         state, version, at) VALUES ('HD-R7', '', '', '220102000000', '', '', '', '', '', '', 'REPORTED', 1, 0)",
        "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, next_at, \
         attempts, sent_at, answered_at) VALUES ('Q-1', 'HD-R7', 0, 'ABC', 'ANSWERED', '', '', '', 0, 0, 1, 0, 0)",
        "INSERT INTO verification_report (request_no, version, report_no, result, answered, body, at) \
         VALUES ('HD-R7', 1, 'HD-R7-R1', '', 1, '', 0)",
        "INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, \
         evidence, amount, at, changed_at, reason, officer, handed) \
         VALUES ('a1', 'R1', 'high', '', 'open', '', '', '', '', '220102000000', '', '', '', 0, 0, 0, '', '', '220102003')",
        "INSERT INTO disaster_report (report_key, event_no, division, seq, report_type, hazard, occurred_at, as_of, submitted_at, \
         revision, status, indicators, event_id, stored_at, county_at, pref_at, prov_at, reason) \
         VALUES ('E1-220102001000-1', 'E1', '220102001000', 1, 'INITIAL', '', 0, 0, 0, 0, 'ENTERED', '{}', '', 0, 0, 0, 0, '')",
    ];

    #[tokio::test]
    async fn number_resolves_to_its_page_within_the_division() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        for sql in ROWS {
            store.write(sql, &[]).await.unwrap();
        }
        let anonymous = Viewer::anonymous(&axum::http::Request::new(()).into_parts().0);
        let pages = async |division: &str, number: &str| {
            let viewer = Viewer { division: division.to_owned(), ..anonymous.clone() };
            find(&store, &viewer, number).await.unwrap().into_iter().map(|one| one.href).collect::<Vec<_>>()
        };
        for (number, page) in [
            ("HD-R7", "/console/checks/HD-R7"),
            ("HD-R7-R1", "/console/checks/HD-R7"),
            ("Q-1", "/console/checks/HD-R7"),
            ("a1", "/console/alerts/a1"),
            ("E1", "/console/disasters/E1"),
            ("E1-220102001000-1", "/console/disasters/E1/E1-220102001000-1"),
        ] {
            assert_eq!(pages("", number).await, [page]);
            assert_eq!(pages("220102", number).await, [page]);
            assert!(pages("220104", number).await.is_empty(), "{number}");
        }
        assert_eq!(pages("220102003", "a1").await, ["/console/alerts/a1"], "delegated to this township");
        for (division, number) in [("220102001", "a1"), ("", "HD"), ("", "HD-R7-R2"), ("", "")] {
            assert!(pages(division, number).await.is_empty(), "{number}");
        }
    }
}
