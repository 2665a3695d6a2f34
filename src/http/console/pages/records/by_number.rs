//! Looks up items other than records by their number: verifications, alerts, disputes, disasters and disaster reports. Every
//! lookup uses an index and returns only items that the viewer may open.

use crate::{
    i18n::Lang,
    session::Viewer,
    view::{Cell, division_name},
};
use db::{Error, Store};

/// SQL that finds a verification request by its own number, a provider query number or a report number.
const VERIFICATION: &str = "SELECT request_no, division FROM verification WHERE request_no IN (SELECT CAST($1 AS TEXT) \
     UNION SELECT request_no FROM verification_query WHERE query_no = $1 \
     UNION SELECT request_no FROM verification_report WHERE request_no = $2 AND report_no = $1)";

/// The other lookups, each as [Chinese label, English label, URL section, SQL]. The SQL returns the rest of the URL, the
/// owning division and a second division that may see the item.
const OTHERS: [[&str; 4]; 3] = [
    ["监管预警", "alert", "alerts", "SELECT id, division, handed FROM alert WHERE id = $1"],
    ["数据更正", "dispute", "disputes", "SELECT id, division, division FROM dispute WHERE id = $1"],
    [
        "灾情报告",
        "disaster report",
        "disasters",
        "SELECT event_no || '/' || report_key, division, division FROM disaster_report WHERE report_key = $1",
    ],
];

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

/// Returns all items with this number that the viewer may see.
pub(super) async fn find(store: &Store, viewer: &Viewer, number: &str) -> Result<Vec<NumberMatch>, Error> {
    let (lang, mut found) = (viewer.lang, Vec::new());
    let request = number.rsplit_once("-R").map_or(number, |(request, _)| request);
    for row in store.read(VERIFICATION, &[number.into(), request.into()]).await? {
        if viewer.sees(row.str(1)) {
            let kind = lang.t("家庭经济状况核对", "verification");
            found.push(NumberMatch { kind, division: row.text(1), href: format!("/console/checks/{}", row.str(0)) });
        }
    }
    for [zh, en, list, sql] in OTHERS {
        for row in store.read(sql, &[number.into()]).await? {
            if viewer.sees(row.str(1)) || viewer.sees(row.str(2)) {
                found.push(NumberMatch {
                    kind: lang.t(zh, en),
                    division: row.text(1),
                    href: format!("/console/{list}/{}", row.str(0)),
                });
            }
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
