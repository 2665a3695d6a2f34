//! The citizen file: a person's identity, benefits, data disclosures, access history and corrections. A person is found by ID
//! number, or by name and the last four characters of the ID number. The reason is written to the audit log before anything
//! is shown.

pub(super) mod sections;

use std::sync::Arc;

use axum::{
    extract::{RawQuery, State},
    response::{IntoResponse, Redirect, Response},
};

use super::super::{
    Console, NOT_FOUND,
    access::{DataAccess, divisions, has_recent_access, is_personal, not_found, personal_search_error},
    form::{Fields, SubmittedForm},
    i18n::Lang,
    typed_input::{X_LOOKALIKES, normalize_input},
    view::{self, Cell, Form, Input, Page, Part, show},
    viewer::Viewer,
};
use super::unmask;
use auth::role::Permission;
use db::Store;
use dead_letters::json_ids;
use errors::Fault;
use identity::index::{StoreIndex, all_keys};
use model::{china::text::compact_upper, event::PersonKey};
use sections::{access_history, benefits, corrections, disclosures, records, shared_accounts};

/// The not-found message. It explains the search format, so that a user who typed only a name does not conclude that the
/// person is unknown.
const NOT_FOUND_MESSAGE: &str =
    "no matching person in your divisions: enter a full identity number, or a name and the number's last four characters";
/// Maximum number of same-name persons listed. Each one causes an audit log entry.
const MAX_NAMESAKES: usize = 20;
/// Number of trailing ID number characters required with a name.
const ID_SUFFIX_LEN: usize = 4;
/// Number of events per ledger query when looking up divisions.
const EVENTS_PER_QUERY: usize = 1_000;

/// Splits a search term into a name and the last four characters of a resident ID number, or returns `None` if it has another
/// form. Accepts `王芳0053`, `王芳 005X`, and `王芳＋0053` as suggested in the page header.
pub(super) fn parse_name_and_suffix(term: &str) -> Option<(String, String)> {
    let term = compact_upper(&normalize_input(term), 80);
    let count = term.chars().count();
    let split = term.char_indices().nth(count.checked_sub(ID_SUFFIX_LEN)?)?.0;
    let (name, end) = term.split_at(split);
    let end = end.replace(X_LOOKALIKES, "X");
    let name = name.trim_end_matches(['+', ',', '、', '/', ':', ';']);
    let digits = end.bytes().take(ID_SUFFIX_LEN - 1).all(|byte| byte.is_ascii_digit());
    let last = end.ends_with(|c: char| c.is_ascii_digit() || c == 'X');
    let named = name.chars().count() >= 2 && !name.chars().any(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
    (digits && last && named).then(|| (name.to_owned(), end))
}

/// Handles `GET /console/citizens`: shows the person search form. With `?key=…`, a person index key as linked from records and
/// alerts, shows that citizen's file masked: identity, benefits, data sharing, access history and corrections.
pub(in super::super) async fn citizen(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    RawQuery(query): RawQuery,
) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let key = fields.get("key");
    if is_personal(key) {
        // Redirect to remove the personal value from the address bar.
        return Redirect::to("/console/citizens?refused=1").into_response();
    }
    if fields.non_empty("refused").is_some() {
        return view::fault(&viewer, &personal_search_error());
    }
    let page = if key.is_empty() {
        search_page(&viewer, "")
    } else {
        file(&console, &viewer, key, viewer.unmask_reason.as_deref()).await
    };
    show(&viewer, page)
}

/// Builds the person search form, prefilled with `term`.
pub(super) fn search_page(viewer: &Viewer, term: &str) -> Result<Page, Fault> {
    viewer.need(Permission::Unmask)?;
    let lang = viewer.lang;
    let label = lang
        .t("身份证号，或姓名和证件号后四位（如：王芳0053）", "Identity number, or name and the number's last four characters");
    let inputs = vec![Input::line("who", label, term), Input::reason(lang)];
    let form =
        Form::post(lang.t("查询服务对象", "Find a person"), "/console/citizens".to_owned(), inputs, lang.t("查询", "Find"));
    let note = lang.t(
        "只能查询本行政区划内的服务对象；每次查询连同理由记入审计日志。",
        "You can find only persons in your division. Each search is written to the audit log.",
    );
    Ok(Page::new(lang.t("服务对象档案", "Citizen file")).note("", note).with(form))
}

/// Handles `POST /console/citizens`: finds a person by resident ID number, or by name and the number's last four characters,
/// and shows their file unmasked. The user must give a reason, which is written to the audit log.
pub(in super::super) async fn unmask_citizen(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    search(&console, &form).await.unwrap_or_else(|fault| view::fault(&form.viewer, &fault))
}

async fn search(console: &Console, form: &SubmittedForm) -> Result<Response, Fault> {
    let (viewer, fields) = (&form.viewer, &form.fields);
    viewer.need(Permission::Unmask)?;
    let reason = fields.reason()?;
    let who = normalize_input(fields.get("who"));
    let (index, who, failed) = (&console.stewardship()?.index, who.as_str(), |error: db::Error| error.fault());
    let keys = match parse_name_and_suffix(who) {
        Some((name, end)) => index.by_name(&name, &end).await.map_err(failed)?,
        None => index.by_number(who).await.map_err(failed)?.into_iter().collect(),
    };
    let (mut visible, mut is_truncated) = (Vec::new(), i64::try_from(keys.len()) == Ok(StoreIndex::MAX_NAMESAKES));
    for key in keys {
        let all = keys_of(&console.hub.store, key.as_str()).await.map_err(failed)?;
        if !in_scope(console, viewer, &all).await.map_err(failed)? {
            continue;
        }
        if visible.len() == MAX_NAMESAKES {
            is_truncated = true;
            break;
        }
        visible.push(key);
    }
    let more = viewer
        .lang
        .t("符合的人员较多，未能全部列出，请按身份证号查询。", "More persons match than are listed. Search by identity number.");
    let with_notice = |page: Page| if is_truncated { page.note("", more) } else { page };
    let page = match visible.as_slice() {
        // A search without a result is audited too.
        [] => {
            let access = DataAccess { what: "citizen", about: "", system: identity::stewardship::SYSTEM, dataset: "person" };
            console.audit_access(viewer, &[access], reason).await?;
            if is_truncated { search_page(viewer, "").map(with_notice) } else { Err(Fault::new(NOT_FOUND, NOT_FOUND_MESSAGE)) }
        }
        [one] if !is_truncated => return unmask::redirect(console, form, &format!("/console/citizens?key={one}")),
        many => namesakes_page(console, viewer, many, reason).await.map(with_notice),
    };
    Ok(show(viewer, Ok(page?)))
}

/// Builds the page for choosing between several persons who match a search, with masked names. First writes an access to each
/// person, with `reason`, to the audit log.
async fn namesakes_page(console: &Console, viewer: &Viewer, keys: &[PersonKey], reason: &str) -> Result<Page, Fault> {
    let (lang, keys): (Lang, Vec<&str>) = (viewer.lang, keys.iter().map(PersonKey::as_str).collect());
    let accesses =
        keys.iter().map(|about| DataAccess { what: "citizen", about, system: identity::stewardship::SYSTEM, dataset: "person" });
    console.audit_access(viewer, &accesses.collect::<Vec<_>>(), reason).await?;
    let names = console.stewardship()?.index.masked_names(keys.iter().copied()).await.map_err(|error| error.fault())?;
    let row = |key: &&str| {
        vec![
            names.get(*key).cloned().unwrap_or_default().into(),
            Cell::link(lang.t("查看档案", "Open"), format!("/console/citizens?key={key}")),
        ]
    };
    let heads = [lang.t("姓名", "name"), lang.t("操作", "open")];
    let caption = lang.t("有多人符合，请选择", "Several persons match");
    Ok(Page::new(lang.t("服务对象档案", "Citizen file")).table(caption, &heads, keys.iter().map(row).collect()))
}

async fn file(console: &Console, viewer: &Viewer, key: &str, reason: Option<&str>) -> Result<Page, Fault> {
    viewer.need(Permission::Unmask)?;
    let (lang, store, failed) = (viewer.lang, &console.hub.store, |error: db::Error| error.fault());
    let keys = keys_of(store, key).await.map_err(failed)?;
    if !in_scope(console, viewer, &keys).await.map_err(failed)? {
        return Err(not_found());
    }
    if let Some(reason) = reason {
        let access = DataAccess { what: "citizen", about: key, system: identity::stewardship::SYSTEM, dataset: "person" };
        console.audit_access(viewer, &[access], reason).await?;
    }
    let citizen = console.stewardship()?.citizen(&key.into(), reason.is_some()).await?;
    // Audit the masked view too, because it still reveals the person's benefits.
    if reason.is_none() && !has_recent_access(store, &viewer.name, key).await.map_err(failed)? {
        console
            .audit_access(
                viewer,
                &[DataAccess { what: "masked", about: key, system: identity::stewardship::SYSTEM, dataset: "person" }],
                "",
            )
            .await?;
    }
    let tabs = [
        ("who", "基本信息", "Who"),
        ("gets", "待遇", "Benefits"),
        ("shared", "数据共享记录", "Shared with"),
        ("seen", "查阅记录", "Access history"),
        ("fixes", "数据更正", "Corrections"),
    ];
    let tabs = tabs.map(|(anchor, zh, en)| (lang.t(zh, en).to_owned(), format!("#{anchor}")));
    let name = citizen.golden.get("name").and_then(|name| name["value"].as_str()).unwrap_or_else(|| lang.t("无姓名", "no name"));
    let mut page = unmask::offer(viewer, Page::new(&lang.pick(format!("{name}的档案"), format!("File of {name}"))));
    page = page.with(Part::Tabs(tabs.to_vec())).anchor("who");
    page = shared_accounts(console, lang, records(console, lang, page, &citizen), &citizen).await?.anchor("gets");
    page = benefits(console, viewer, page, &keys, reason.is_some()).await.map_err(failed)?.anchor("shared");
    page = disclosures(console, lang, page, &citizen).await.map_err(failed)?.anchor("seen");
    page = access_history(console, lang, page, &keys).await.map_err(failed)?;
    if viewer.may(Permission::Audit) {
        page = page.link(lang.t("在审计日志中查看和导出", "Open in the audit log"), format!("/console/ledger?person={key}"));
    }
    page = page.anchor("fixes");
    corrections(console, lang, page, &keys).await.map_err(failed)
}

/// Returns a cell with `text` that links to a person's file, if the viewer may open it.
pub(super) async fn file_link(console: &Console, viewer: &Viewer, text: &str, key: &str) -> Result<Cell, Fault> {
    let failed = |error: db::Error| error.fault();
    let keys = keys_of(&console.hub.store, key).await.map_err(failed)?;
    let may_open = viewer.may(Permission::Unmask) && in_scope(console, viewer, &keys).await.map_err(failed)?;
    Ok(if may_open { Cell::link(text, format!("/console/citizens?key={key}")) } else { text.into() })
}

/// Returns all person index keys of the person `key`, including those from before merges, as a JSON `{rows}` argument for SQL.
/// Data from before a merge is stored under the old keys.
pub(super) async fn keys_of(store: &Store, key: &str) -> Result<String, db::Error> {
    let keys = all_keys(store, key).await?;
    Ok(json_ids(keys.iter().map(String::as_str)))
}

/// Returns whether a person has any record in the viewer's administrative division, which is always true for a province-wide
/// viewer. `keys` holds the person's index keys, from [`keys_of`].
pub(super) async fn in_scope(console: &Console, viewer: &Viewer, keys: &str) -> Result<bool, db::Error> {
    if viewer.division.is_empty() {
        return Ok(true);
    }
    has_a_record(&console.hub.store, keys, |division| viewer.sees(division)).await
}

/// Returns whether any event about the person with the index keys `keys` (JSON) has a division code that satisfies
/// `is_visible`. All events are checked, because after a move only the latest may belong to the new county.
async fn has_a_record(store: &Store, keys: &str, is_visible: impl Fn(&str) -> bool) -> Result<bool, db::Error> {
    let event_ids = ledger::repository::arrival::events_with_records_of_persons(store, keys).await?;
    for page in event_ids.chunks(EVENTS_PER_QUERY) {
        let events: Vec<&str> = page.iter().map(String::as_str).collect();
        if divisions(store, &events).await?.values().any(|division| is_visible(division)) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Events beyond the first page count too, or the new county of a person who moved could not find them.
    #[tokio::test]
    async fn division_check_covers_events_beyond_the_first_page() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let named = "INSERT INTO person_event (person_key, event_id) SELECT 'her', value ->> 0 FROM {rows}";
        store.write(named, &[db::Arg::rows((0..=EVENTS_PER_QUERY).map(|event| format!("e{event:05}")))]).await.unwrap();
        let received = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
                        VALUES ('records.0', 1, 1, 'received', $1, '', '', '', $2, '')";
        store.write(received, &[format!("e{EVENTS_PER_QUERY:05}").into(), r#"{"division":"220104"}"#.into()]).await.unwrap();
        let keys = keys_of(&store, "her").await.unwrap();
        for (county, expected) in [("220104", true), ("220105", false)] {
            assert_eq!(has_a_record(&store, &keys, |division| division == county).await.unwrap(), expected, "{county}");
        }
    }

    #[test]
    fn parses_a_name_with_an_id_number_suffix() {
        let found = |term: &str| parse_name_and_suffix(term).map(|(name, end)| format!("{name}|{end}"));
        assert_eq!(found("王芳0053").as_deref(), Some("王芳|0053"));
        assert_eq!(found(" 阿不都·热合曼 ００５x").as_deref(), Some("阿不都·热合曼|005X"));
        for term in
            ["王芳＋005X", "王芳，005x", "王芳、005×", "王芳005X\u{200b}", "王芳\u{202d}005\u{2169}\u{202c}", "王芳005\u{425}"]
        {
            assert_eq!(found(term).as_deref(), Some("王芳|005X"), "{term}");
        }
        assert!(
            view::chinese_message(Lang::Zh, &Fault::new(NOT_FOUND, NOT_FOUND_MESSAGE))
                .is_some_and(|text| text.contains("只输入姓名"))
        );
        for term in ["王芳", "王＋0053", "0053", "HD2017062000000001", "王0053", "220171197001010053", "王芳00-3", ""] {
            assert_eq!(found(term), None, "{term}");
        }
    }
}
