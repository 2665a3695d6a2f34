//! Search for a record by its source key, and for other items by their number.

mod by_number;

use std::sync::Arc;

use axum::{
    extract::{RawQuery, State},
    response::{IntoResponse, Redirect, Response},
};

use super::{
    super::{
        Console,
        access::{is_personal, personal_search_error},
        form::{Fields, SubmittedForm},
        i18n::{Lang, localized_term},
        names, receivers,
        search::Hit,
        table_params::{decrypt_search_term, encrypt_search_term},
        typed_input::normalize_input,
        view::{self, Cell, Form, Input, Page, division_name, format_timestamp, show},
        viewer::Viewer,
    },
    citizens::{in_scope, keys_of},
    record_trace::load_visible_trace,
};
use auth::role::Permission;
use by_number::NumberMatch;
use db::{Error, Store};
use ledger::{receipt, trace};
use model::event::stored_id;

/// Handles `GET /console/records`: shows the record search form and the newest records. `?q=…` runs a search, for bookmarks.
pub(in super::super) async fn find(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    if is_personal(fields.get("q")) {
        // Redirect to remove the personal value from the address bar.
        return Redirect::to("/console/records?refused=1").into_response();
    }
    if fields.non_empty("refused").is_some() {
        return view::fault(&viewer, &personal_search_error());
    }
    let term = fields.non_empty("q").unwrap_or_else(|| decrypt_search_term(&console.hub.keys, fields.get("term")));
    search_page(&console, &viewer, &term).await
}

/// Handles `POST /console/records`: searches for records by their key in the source system, and for other items by their
/// number.
pub(in super::super) async fn search(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    redirect_to_results(&console, &form.viewer, form.fields.get("q"))
}

/// Redirects to the results for `term`, which is encrypted in the URL. The browser can then go back to them.
pub(super) fn redirect_to_results(console: &Console, viewer: &Viewer, term: &str) -> Response {
    if is_personal(term) {
        return view::fault(viewer, &personal_search_error());
    }
    let term: String = url::form_urlencoded::byte_serialize(encrypt_search_term(&console.hub.keys, term).as_bytes()).collect();
    Redirect::to(&format!("/console/records?term={term}")).into_response()
}

async fn search_page(console: &Console, viewer: &Viewer, key: &str) -> Response {
    let lang = viewer.lang;
    let label = lang.t("业务编号、申请编号或其他编号", "Case number, source key or other number");
    let inputs = vec![Input::line("q", label, if is_personal(key) { "" } else { key })];
    let form = Form::post(lang.t("查找", "Find"), "/console/records".to_owned(), inputs, lang.t("查找", "Find"));
    let mut page = Page::new(lang.t("数据记录", "Records")).with(form);
    if key.is_empty() {
        let newest = console.newest(viewer).await.map(|hits| {
            let rows = hits.iter().map(|hit| row(console, lang, hit)).collect();
            let none = match viewer.division.is_empty() {
                true => lang.t("还没有记录。", "There are no records yet."),
                false => lang.t(
                    "全省最近的记录中没有本区划的，请按编号查找。",
                    "None of the province's newest records is in this division. Search by number.",
                ),
            };
            let caption = lang.t("最近的记录（其余的请按编号查找）", "Newest records (search by number for others)");
            page.table_or(caption, &heads(lang), rows, none)
        });
        return show(viewer, newest.map_err(|error| error.fault()));
    }
    let (hits, is_truncated) = match console.find(viewer, key).await {
        Ok(found) => found,
        Err(fault) => return view::fault(viewer, &fault),
    };
    let number = normalize_input(key);
    let others = match others(console, viewer, &number).await {
        Ok(found) => found,
        Err(error) => return view::fault(viewer, &error.fault()),
    };
    if hits.is_empty()
        && others.is_empty()
        && let Ok(Some(event)) = by_id(&console.hub.store, viewer, stored_id(&number)).await
    {
        return Redirect::to(&format!("/console/records/{event}")).into_response();
    }
    let none = lang.t(
        "没有找到。编号须完整，不按部分匹配；也可能属于其他行政区划。",
        "Nothing was found. Only complete numbers match, and the item may be in another division.",
    );
    if !others.is_empty() {
        let rows = others.iter().map(|one| one.row(lang)).collect();
        page = page.table(lang.t("此编号的事项", "Items with this number"), &NumberMatch::heads(lang), rows);
    }
    if !hits.is_empty() || others.is_empty() {
        let rows = hits.iter().map(|hit| row(console, lang, hit)).collect();
        page = page.table_or(lang.t("结果", "Found"), &heads(lang), rows, none);
    }
    show(viewer, Ok(page.note_limit_if(lang, is_truncated)))
}

/// Returns links to the items other than records that have the ID `number`: verifications, alerts, disputes, disasters,
/// disaster reports, or a citizen's file. Only items that the viewer may see are included. The links show no personal data, and
/// opening a citizen's file is audited separately.
async fn others(console: &Console, viewer: &Viewer, number: &str) -> Result<Vec<NumberMatch>, Error> {
    let store = &console.hub.store;
    let mut found = by_number::find(store, viewer, number).await?;
    if !viewer.may(Permission::Unmask) {
        return Ok(found);
    }
    let persons = if identity::repository::persons::is_person_key(store, number).await? {
        vec![number.into()]
    } else {
        let systems = console.hub.adapters.iter().map(|spec| spec.slug.as_str());
        let references = systems.flat_map(|system| names::references_of_application(number).map(|reference| (system, reference)));
        console.hub.index.by_references(&references.collect::<Vec<_>>()).await?
    };
    for person in persons {
        if in_scope(console, viewer, &keys_of(store, person.as_str()).await?).await? {
            let kind = viewer.lang.t("服务对象档案", "citizen file");
            found.push(NumberMatch { kind, division: String::new(), href: format!("/console/citizens?key={person}") });
        }
    }
    Ok(found)
}

/// Returns the event ID that an event, dead letter or delivery ID refers to. Returns `None` if the ID is unknown or the viewer
/// may not open that record.
async fn by_id(store: &Store, viewer: &Viewer, id: &str) -> Result<Option<String>, Error> {
    let event = match trace::by_index(store, id).await? {
        None => receipt::event_of(store, &[id.to_owned()]).await?,
        found => found,
    };
    let Some(event) = event else { return Ok(None) };
    let opens = Box::pin(load_visible_trace(store, viewer, &event)).await?.is_some();
    Ok(opens.then_some(event))
}

fn heads(lang: Lang) -> Vec<&'static str> {
    lang.t(
        "业务编号|数据集|来源系统|行政区划|最新状态|时间|记录",
        "key of the source|dataset|system|division|last step|at|record",
    )
    .split('|')
    .collect()
}

fn row(console: &Console, lang: Lang, hit: &Hit) -> Vec<Cell> {
    let link = format!("/console/records/{}?object={}", hit.event_id, hit.object_id);
    let division_label = if hit.division.is_empty() { String::new() } else { division_name(&hit.division) };
    vec![
        hit.subject.as_str().into(),
        console.dataset(lang, &hit.dataset).into(),
        console.system(lang, &hit.system).into(),
        division_label.into(),
        match hit.receivers.as_slice() {
            [] => localized_term(lang, &hit.last).into(),
            all => Cell::tag(receivers::summary(lang, all), receivers::health(all)),
        },
        format_timestamp(hit.at).into(),
        Cell::link(lang.t("查看", &hit.event_id), link),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use ledger::{Entry, Kind, chain};
    use settings::keys::Keys;

    /// A partner quotes a delivery ID. An ID from another county must not redirect to a not-found page.
    #[tokio::test]
    async fn delivery_id_resolves_to_its_record_within_the_division() {
        let folder = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(folder.path()).await.unwrap(), Keys::dry_run());
        let mut tx = store.begin().await.unwrap();
        for (name, kind, body) in [
            ("router.0", Kind::Received, json!({ "division": "220102000000" })),
            ("deliver.bank", Kind::Delivered, json!({ "delivery": "d1" })),
        ] {
            let [event_id, system, bookdate, dataset] = ["e1", "funeral", "2017-07-03", "funeral-record"].map(str::to_owned);
            chain::append_shared(&keys.ledger, &mut tx, name, &[Entry { kind, event_id, system, bookdate, dataset, body }])
                .await
                .unwrap();
        }
        tx.commit().await.unwrap();
        store
            .write("INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ('d1', 'bank', 1, '')", &[])
            .await
            .unwrap();
        let anonymous = Viewer::anonymous(&axum::http::Request::new(()).into_parts().0);
        for (division, id, event) in [
            ("", "d1", Some("e1")),
            ("220102", "d1", Some("e1")),
            ("220104", "d1", None),
            ("220104", "e1", None),
            ("", "d", None),
        ] {
            let viewer = Viewer { division: division.to_owned(), ..anonymous.clone() };
            assert_eq!(by_id(&store, &viewer, id).await.unwrap().as_deref(), event, "{division} {id}");
        }
    }

    /// Otherwise any province-wide viewer could read, by person key, who had opened that file and why.
    #[tokio::test]
    async fn other_ledger_entries_are_not_shown_as_records() {
        let folder = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(folder.path()).await.unwrap(), Keys::dry_run());
        let rows = [
            ("person", Kind::Seen, false),
            ("alert", Kind::Decided, false),
            ("request", Kind::Asked, false),
            ("query", Kind::Replayed, false),
            ("paper", Kind::Authorised, false),
            ("record", Kind::Seen, true),
            ("record", Kind::Received, true),
            ("row", Kind::Rejected, true),
            ("told", Kind::Delivered, true),
            ("given-up", Kind::Discarded, true),
        ];
        let entries = rows.map(|(id, kind, _)| {
            let [event_id, system, bookdate, dataset] = [id, "funeral", "2017-07-03", "person"].map(str::to_owned);
            Entry { kind, event_id, system, bookdate, dataset, body: json!({}) }
        });
        let mut tx = store.begin().await.unwrap();
        chain::append_shared(&keys.ledger, &mut tx, "console", &entries).await.unwrap();
        tx.commit().await.unwrap();
        let viewer = Viewer { division: String::new(), ..Viewer::anonymous(&axum::http::Request::new(()).into_parts().0) };
        for (id, _, is_record) in rows {
            assert_eq!(load_visible_trace(&store, &viewer, id).await.unwrap().is_some(), is_record, "{id}");
            assert_eq!(by_id(&store, &viewer, id).await.unwrap().is_some(), is_record, "{id}");
        }
    }
}
