//! Alerts: why there is one, and what an office does about it.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{Path, RawQuery, State},
    http::StatusCode,
    response::{IntoResponse, Redirect, Response},
};
use serde_json::{Value, json};

use super::{
    super::{
        Console,
        desk::not_there,
        form::{Act, Fields, foreign, typed},
        masked,
        session::Viewer,
        tables,
        view::{self, Button, Cell, Form, Health, Input, Page, Part, Step, moment, place, show},
        words::{Lang, word},
    },
    life::name,
    registers::yuan,
    sights::leaves,
};
use affairs::disaster::stem;
use affairs::supervise::{
    list::{Choice, Column, Found, MOST_FOUND, Order},
    work::{self, Deed, Doing, Task},
};
use base::{
    domain::{division, money},
    error::Fault,
};
use hub::role::Right;

/// The column with names, which are sealed: by them nothing is sorted or found.
const STILL: &[usize] = &[2];
/// The graver, the further in front.
const SEVERITIES: [&str; 3] = ["high", "medium", "low"];
/// How a cell looks that still has the key of a person.
const PERSON: &str = "person";

pub(super) fn grave(lang: Lang, severity: &str) -> Cell {
    let (look, rank) = match severity {
        "high" => ("state fail", 0),
        "medium" => ("state warn", 1),
        _ => ("state idle", 2),
    };
    Cell::from(word(lang, severity)).look(look).rank(rank)
}

/// `GET /console/alerts?rule=…&division=…&state=…`
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let mut page = match all(&console, &viewer, &fields).await {
        Ok(page) => page,
        Err(fault) => return view::fault(&viewer, &fault),
    };
    // Of a file all rows are shown, of a page its own.
    let file = viewer.wish.of(0).file;
    if file && let Err(fault) = named(&console, &mut page).await {
        return view::fault(&viewer, &fault);
    }
    if let Some(file) = tables::arrange(&viewer, &mut page.parts) {
        return file;
    }
    match named(&console, &mut page).await {
        Ok(()) => view::render(&viewer, &page, StatusCode::OK),
        Err(fault) => view::fault(&viewer, &fault),
    }
}

/// Puts masked names where keys of persons stand. Names are sealed one by one: only those that are shown are opened.
async fn named(console: &Console, page: &mut Page) -> Result<(), Fault> {
    let tables = page.parts.iter_mut().filter_map(|part| if let Part::Table(table) = part { Some(table) } else { None });
    let mut cells: Vec<&mut Cell> =
        tables.flat_map(|table| table.rows.iter_mut().flatten()).filter(|cell| cell.look == PERSON).collect();
    let index = &console.desk()?.index;
    let names = index.masked_names(cells.iter().map(|cell| cell.text.as_str())).await.map_err(|error| error.fault())?;
    for cell in &mut cells {
        **cell = names.get(&cell.text).cloned().unwrap_or_default().into();
    }
    Ok(())
}

async fn all(console: &Console, viewer: &Viewer, fields: &Fields) -> Result<Page, Fault> {
    let (lang, failed) = (viewer.lang, |error: store::Error| error.fault());
    let division = fields.some("division").unwrap_or_else(|| viewer.division.clone());
    if !viewer.sees(&division) {
        return Err(not_there());
    }
    let (rule, state) = (fields.get("rule"), fields.some("state").unwrap_or_else(|| "open".to_owned()));
    let choice = Choice { state: state.clone(), rule: rule.to_owned(), division: division.clone() };
    let (tasks, count) = chosen(console, viewer, &choice).await.map_err(failed)?;
    let option = |value: &str| (value.to_owned(), word(lang, value), value == state);
    let states = ["open", "closed", "suppressed", "gone"].map(option).to_vec();
    let inputs = vec![
        Input::Choice { name: "state", label: lang.t("状态", "State").to_owned(), options: states },
        Input::hidden("rule", rule),
        Input::hidden("division", division.as_str()),
    ];
    let row = |task: &Task| {
        vec![
            grave(lang, &task.severity),
            Cell::link(console.rule(lang, &task.rule), format!("/console/alerts/{}", task.id)),
            Cell::from(task.person_key.as_str()).look(PERSON),
            place(&task.division).into(),
            Cell::number(yuan(task.amount)),
            task.due_on.as_str().into(),
            task.officer.as_str().into(),
        ]
    };
    let heads = lang.t("级别|预警|对象|行政区划|涉及金额（元）|期限|经办人", "grave|what|person|division|yuan|until|officer");
    let title = if division.is_empty() {
        lang.t("监管预警", "Alerts").to_owned()
    } else {
        format!("{} {}", lang.t("监管预警", "Alerts"), place(&division))
    };
    let none = lang.t("没有这种状态的预警。", "There are none.");
    let mut page =
        Page::new(&title).with(Form::get(lang.t("筛选", "Choose"), "/console/alerts", inputs, lang.t("查看", "Show"))).table_or(
            lang.t("监管预警（按期限）", "Alerts by their last day"),
            &heads.split('|').collect::<Vec<_>>(),
            tasks.iter().map(row).collect(),
            none,
        );
    let finds = lang.t("可按级别、预警、行政区划、金额、期限、经办人筛选", "by all columns but the person");
    page = page.of(count, STILL, finds);
    if count.is_none() && tasks.len() == MOST_FOUND {
        page = page.note(
            "",
            lang.t(
                "结果较多，仅列出 1,000 条，请输入更具体的词。",
                "There are more than these 1,000: say more of what you look for.",
            ),
        );
    }
    if !viewer.division.is_empty() {
        return Ok(page);
    }
    let heads = [lang.t("预警", "rule"), lang.t("状态", "state"), lang.t("数量", "alerts"), lang.t("金额（元）", "yuan")];
    Ok(page.table(lang.t("按预警类型", "By rule"), &heads, of_rules(console, lang).await.map_err(failed)?))
}

/// The alerts of the page that is wanted, and how many there are in all; or all in which a word was found.
async fn chosen(console: &Console, viewer: &Viewer, choice: &Choice) -> Result<(Vec<Task>, Option<usize>), store::Error> {
    let (lang, store, asked) = (viewer.lang, &console.hub.store, viewer.wish.of(0));
    if !asked.find.is_empty() {
        return Ok((choice.found(store, &found(console, lang, asked.find).await?).await?, None));
    }
    let sums = console.sums(choice).await?;
    let all = sums.iter().map(|sum| sum.alerts).sum::<i64>();
    let places = asked.places(usize::try_from(all).unwrap_or_default());
    let order = match asked.column {
        Some(0) => Column::Severity,
        Some(1) => Column::Rule,
        Some(3) => Column::Division,
        Some(6) => Column::Officer,
        column => {
            let order = if column == Some(4) { Order::Amount } else { Order::LastDay };
            return Ok((choice.part(store, order, asked.down, places).await?, usize::try_from(all).ok()));
        }
    };
    let mut names: BTreeMap<String, i64> = BTreeMap::new();
    match order {
        Column::Severity => sums.iter().for_each(|sum| *names.entry(sum.severity.clone()).or_default() += sum.alerts),
        Column::Rule => sums.iter().for_each(|sum| *names.entry(sum.rule.clone()).or_default() += sum.alerts),
        Column::Division | Column::Officer => {
            let known = if order == Column::Division { console.places(choice).await? } else { None };
            names.extend(match known {
                Some(known) => known,
                None => choice.names(store, order).await?,
            });
            // Nobody has taken the others.
            let others = all - names.values().sum::<i64>();
            *names.entry(String::new()).or_default() += others.max(0);
        }
    }
    let mut names: Vec<(String, i64)> = names.into_iter().collect();
    names.sort_by_cached_key(|(name, _)| match order {
        Column::Severity => (SEVERITIES.iter().position(|severity| severity == name), String::new()),
        Column::Rule => (None, console.rule(lang, name)),
        Column::Division => (None, place(name)),
        Column::Officer => (None, name.clone()),
    });
    Ok((choice.part(store, Order::Names(order, &names), asked.down, places).await?, usize::try_from(all).ok()))
}

/// Where a word stands in what a list of alerts shows, but for the names of persons.
async fn found(console: &Console, lang: Lang, word: &str) -> Result<Found, store::Error> {
    let lower = typed(word).to_lowercase();
    let has = |text: &str| typed(text).to_lowercase().contains(&lower);
    let accounts = console.hub.store.read("SELECT name FROM console_user", &[]).await?;
    let is_day = lower.len() >= "2017".len() && lower.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
    let severities = SEVERITIES.iter().filter(|severity| has(&self::word(lang, severity)));
    Ok(Found {
        rules: console.rules_called(lang, &has),
        severities: severities.map(|severity| (*severity).to_owned()).collect(),
        divisions: places_called(word),
        officers: accounts.iter().map(|row| row.text(0)).filter(|name| has(name)).collect(),
        due: if is_day { lower.clone() } else { String::new() },
        amount: amount(&lower),
    })
}

/// Leading digits of the divisions whose names, as a list shows them, have a word.
fn places_called(word: &str) -> Vec<String> {
    // The name of a place has those above it: if theirs has the word, they stand for it.
    let is_in = |code: u64| place(&format!("{code:012}")).contains(word);
    // Else the word lies in its own part or runs into it, which spares making the names of ten thousand villages.
    let touches = |name: &str| name.contains(word) || name.starts_with(|first| word.contains(first));
    let places = division::all().into_iter().filter(|one| one.level >= 2 && touches(one.name));
    let highest = places.filter(|one| is_in(one.code) && (one.level == 2 || !is_in(one.parent)));
    highest.map(|one| stem(&format!("{:012}", one.code)).to_owned()).collect()
}

/// A word as money: in fen, from the first to before the second. Whole yuan are found with any cents.
fn amount(word: &str) -> Option<(i64, i64)> {
    let fen: i64 = money::yuan(word).ok()?.replace('.', "").parse().ok()?;
    Some((fen, fen + if word.contains('.') { 1 } else { 100 }))
}

/// An alert that the viewer may see.
async fn seen(console: &Console, viewer: &Viewer, id: &str) -> Result<Task, Fault> {
    let task = work::task(&console.hub.store, id).await.map_err(|_| not_there())?;
    let handed = !task.handed.is_empty() && viewer.sees(&task.handed);
    if viewer.sees(&task.division) || handed { Ok(task) } else { Err(not_there()) }
}

/// `GET /console/alerts/{id}`
pub(in super::super) async fn one(State(console): State<Arc<Console>>, viewer: Viewer, Path(id): Path<String>) -> Response {
    show(&viewer, sheet(&console, &viewer, &id).await)
}

async fn sheet(console: &Console, viewer: &Viewer, id: &str) -> Result<Page, Fault> {
    let (lang, store, failed) = (viewer.lang, &console.hub.store, |error: store::Error| error.fault());
    let task = seen(console, viewer, id).await?;
    let names = console.desk()?.index.masked_names(std::iter::once(task.person_key.as_str())).await.map_err(failed)?;
    let file = format!("/console/citizens?key={}", task.person_key);
    let person = names.get(&task.person_key).cloned().unwrap_or_else(|| lang.t("未对应到人员", "nobody").to_owned());
    let handed = if task.handed.is_empty() { String::new() } else { place(&task.handed) };
    let mut page = Page::new(&console.rule(lang, &task.rule)).pairs(
        lang.t("概要", "In short"),
        [
            (lang.t("级别", "Grave"), grave(lang, &task.severity)),
            (lang.t("状态", "State"), word(lang, &task.state).into()),
            (lang.t("对象", "Person"), if task.person_key.is_empty() { person.into() } else { Cell::link(person, file) }),
            (lang.t("行政区划", "Division"), place(&task.division).into()),
            (lang.t("涉及金额（元）", "Yuan"), yuan(task.amount).into()),
            (lang.t("期限", "Until"), task.due_on.as_str().into()),
            (lang.t("经办人", "Officer"), task.officer.as_str().into()),
            (lang.t("已转办", "Handed to"), handed.into()),
        ],
    );
    page = page.with(evidence(console, lang, id).await?).width("wide");
    if viewer.may(Right::Decide) {
        page = page.with(deeds(lang, &task)).width("narrow");
    }
    let acts = work::acts(store, &console.hub.keys, id).await.map_err(failed)?;
    let row = |act: &work::Act| {
        vec![moment(act.at).into(), act.officer.as_str().into(), done(lang, &act.act).into(), act.note.as_str().into()]
    };
    let heads = [lang.t("时间", "at"), lang.t("经办人", "by"), lang.t("办理", "what"), lang.t("意见", "note")];
    let none = lang.t("还没有人办理。", "Nobody has worked on it yet.");
    Ok(page.table_or(lang.t("办理记录", "What was done"), &heads, acts.iter().map(row).collect(), none))
}

fn done(lang: Lang, act: &str) -> &'static str {
    match act {
        "taken" => lang.t("接办", "taken"),
        "handed" => lang.t("转办乡镇（街道）", "handed on"),
        "closed" => lang.t("办结", "closed"),
        "suppressed" => lang.t("忽略", "set aside"),
        store::facts::alert::NEW_CAUSE => lang.t("出现新线索，自动重新打开", "opened again by a new cause"),
        _ => lang.t("重新打开", "opened again"),
    }
}

/// What shows it, in the order of time: each record with what it says.
async fn evidence(console: &Console, lang: Lang, id: &str) -> Result<Part, Fault> {
    let store = &console.hub.store;
    let sql = "SELECT object_id, evidence, dataset, system, event_id, at FROM alert WHERE id = $1";
    let found = store.read(sql, &[id.into()]).await.map_err(|error| error.fault())?;
    let Some(row) = found.first() else { return Err(not_there()) };
    let mut objects = vec![json!([row.text(0)])];
    let shown: Vec<Value> = serde_json::from_str(&row.text(1)).unwrap_or_default();
    for one in &shown {
        let text = |name: &str| one[name].as_str().unwrap_or_default();
        let names = console.hub.objects(text("system"), text("dataset"), text("subject"));
        objects.extend(names.iter().map(|object| json!([object])));
    }
    let sql =
        "SELECT object_id, dataset, system, event_id, body, at FROM fact WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
    let facts = store.read(sql, &[Value::Array(objects).to_string().into()]).await.map_err(|error| error.fault())?;
    let mut steps: BTreeMap<(String, String), Step> = BTreeMap::new();
    for fact in &facts {
        let (dataset, event) = (fact.text(1), fact.text(3));
        let body: Value =
            console.hub.keys.open(&fact.text(4)).and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        let at = day(&body).unwrap_or_else(|| moment(fact.int(5)).get(..10).unwrap_or_default().to_owned());
        let hit = fact.text(0) == row.text(0);
        let step = Step {
            at: at.clone(),
            what: format!("{} · {}", console.system(lang, &fact.text(2)), console.dataset(lang, &dataset)),
            health: if hit { Health::Bad } else { Health::Well },
            lines: said(console, lang, &dataset, &body),
            proof: String::new(),
            bodies: Vec::new(),
            href: format!("/console/records/{event}?object={}", fact.text(0)),
        };
        steps.insert((at, fact.text(0)), step);
    }
    // Rules keep nothing of some records: then the record itself is all there is to look at.
    if !steps.keys().any(|(_, object)| *object == row.text(0)) {
        let at = moment(row.int(5)).get(..10).unwrap_or_default().to_owned();
        let step = Step {
            at: at.clone(),
            what: format!("{} · {}", console.system(lang, &row.text(3)), console.dataset(lang, &row.text(2))),
            health: Health::Bad,
            lines: Vec::new(),
            proof: String::new(),
            bodies: Vec::new(),
            href: format!("/console/records/{}?object={}", row.text(4), row.text(0)),
        };
        steps.insert((at, row.text(0)), step);
    }
    Ok(Part::Steps {
        caption: lang.t("为什么预警", "Why there is an alert").to_owned(), steps: steps.into_values().collect()
    })
}

/// The day that a fact is about.
fn day(body: &Value) -> Option<String> {
    let fields = [
        "died_on",
        "cremated_at",
        "registered_at",
        "admit_date",
        "period",
        "from_month",
        "from_date",
        "filed_on",
        "decision_date",
        "apply_date",
        "as_of",
    ];
    let text = fields.iter().find_map(|field| body[*field].as_str())?;
    Some(text.get(..10).unwrap_or(text).to_owned())
}

/// What a record says, as far as rules keep it and it may be shown.
fn said(console: &Console, lang: Lang, dataset: &str, body: &Value) -> Vec<String> {
    let schema = console.hub.registry.latest(&dataset.into());
    let mut lines = Vec::new();
    leaves(body, "", &mut |pointer, value| {
        let known = schema.is_some_and(|schema| schema.fields.iter().any(|field| field.pointer == pointer && field.leaf));
        if known && !pointer.contains('*') && lines.len() < 8 {
            lines.push(format!("{}：{}", name(lang, schema, pointer), masked::value(lang, schema, pointer, value)));
        }
    });
    lines
}

/// What may be done now.
fn deeds(lang: Lang, task: &Task) -> Part {
    let button = |deed: Deed, label: &str| Button { name: "deed", value: deed.as_str(), label: label.to_owned() };
    let county = task.division.get(..6).unwrap_or(&task.division);
    let towns = division::all().into_iter().filter(|one| one.level == 4 && one.until.is_none());
    let towns = towns.map(|one| (one.code.to_string(), one.name)).filter(|(code, _)| code.starts_with(county));
    let mut options = vec![(String::new(), lang.t("不转办", "nobody").to_owned(), true)];
    options.extend(towns.map(|(code, name)| (code.get(..9).unwrap_or(&code).to_owned(), name.to_owned(), false)));
    let mut inputs = vec![Input::reason(lang)];
    let buttons = match task.state.as_str() {
        "open" => {
            inputs.push(Input::Choice { name: "to", label: lang.t("转办乡镇（街道）", "Township").to_owned(), options });
            vec![
                button(Deed::Take, lang.t("由我办理", "I take it")),
                button(Deed::Hand, lang.t("转办", "Hand it on")),
                button(Deed::Close, lang.t("办结", "Close it")),
                button(Deed::SetAside, lang.t("忽略", "Set it aside")),
            ]
        }
        _ => vec![button(Deed::OpenAgain, lang.t("重新打开", "Open it again"))],
    };
    let caption = lang.t("处理", "Work on it").to_owned();
    Part::Form(Form { caption, action: format!("/console/alerts/{}", task.id), method: "post", inputs, buttons })
}

/// `POST /console/alerts/{id}`
pub(in super::super) async fn act(State(console): State<Arc<Console>>, Path(id): Path<String>, act: Act) -> Response {
    match work_on(&console, &act, &id).await {
        Ok(()) => Redirect::to(&format!("/console/alerts/{id}")).into_response(),
        Err(fault) => view::fault(&act.viewer, &fault),
    }
}

async fn work_on(console: &Console, act: &Act, id: &str) -> Result<(), Fault> {
    act.viewer.need(Right::Decide)?;
    let deed = Deed::parse(act.fields.get("deed")).ok_or_else(foreign)?;
    let (note, to) = (act.fields.reason()?, act.fields.get("to"));
    let task = seen(console, &act.viewer, id).await?;
    let below = to.len() == 9 && to.starts_with(task.division.get(..6).unwrap_or_default());
    if deed == Deed::Hand && !below {
        return Err(Fault::new(super::super::NOT_THERE, "no township was chosen").expected("a township of the county"));
    }
    let _turn = console.writing.lock().await;
    let doing = Doing { deed, officer: &act.viewer.name, to: if deed == Deed::Hand { to } else { "" }, note };
    work::act(&console.hub.store, &console.hub.keys, &task, &doing).await
}

/// How many there are of each rule.
async fn of_rules(console: &Console, lang: Lang) -> Result<Vec<Vec<Cell>>, store::Error> {
    let mut counts: BTreeMap<(String, String), (i64, i64)> = BTreeMap::new();
    for sum in console.sums(&Choice::default()).await? {
        let count = counts.entry((sum.rule, sum.state)).or_default();
        *count = (count.0 + sum.alerts, count.1 + sum.amount);
    }
    let row = |((rule, state), (count, fen)): ((String, String), (i64, i64))| {
        let href = format!("/console/alerts?rule={rule}&state={state}");
        vec![Cell::link(console.rule(lang, &rule), href), word(lang, &state).into(), Cell::count(count), Cell::number(yuan(fen))]
    };
    Ok(counts.into_iter().map(row).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The alerts of a village were not found by the name that the list showed for them.
    #[test]
    fn a_place_is_found_by_any_part_of_its_name() {
        for one in division::all().into_iter().filter(|one| one.level >= 2).step_by(211) {
            let code = format!("{:012}", one.code);
            let name: Vec<char> = place(&code).chars().collect();
            for word in [&name[..], &name[1..], &name[..name.len() - 1], &name[name.len() - 2..]].map(String::from_iter) {
                assert!(places_called(&word).iter().any(|digits| code.starts_with(digits)), "{word}");
            }
        }
        assert_eq!(places_called("长春市南关区"), ["220102"]);
        assert_eq!(places_called("鸿城街道办事处伊水").iter().map(String::len).collect::<Vec<_>>(), [12]);
        assert!(places_called("R1").is_empty());
    }
}
