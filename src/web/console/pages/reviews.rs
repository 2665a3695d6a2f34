//! Questions about persons, side by side, and their answers.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{Path, State},
    response::{IntoResponse, Redirect, Response},
};

use super::super::{
    Console,
    desk::{Sight, divisions, not_there},
    form::{Act, foreign},
    session::Viewer,
    view::{self, Button, Cell, Form, Input, Page, Part, Side, moment, show},
    words::Lang,
};
use base::error::Fault;
use hub::role::Right;
use people::identity::{
    person::shown,
    review::{Answer, Compared, Item, Sides},
};

const MOST: i64 = 1_000;

/// `GET /console/reviews`
pub(in super::super) async fn reviews(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    show(&viewer, questions(&console, &viewer).await)
}

async fn questions(console: &Console, viewer: &Viewer) -> Result<Page, Fault> {
    viewer.need(Right::Decide)?;
    let lang = viewer.lang;
    let index = &console.desk()?.index;
    let items = index.reviews_in(&viewer.division, MOST).await.map_err(|error| error.fault())?;
    let names = index.masked_names(items.iter().flat_map(|item| [item.person_key.as_str(), item.other_key.as_str()])).await;
    let names = names.map_err(|error| error.fault())?;
    let row = |item: &Item| {
        let mut who: Vec<&str> =
            [&item.person_key, &item.other_key].iter().filter_map(|key| Some(names.get(key.as_str())?.as_str())).collect();
        who.dedup();
        vec![
            Cell::link(about(lang, &item.reason), format!("/console/reviews/{}", item.id)),
            who.join("、").into(),
            Cell::number(item.stake.to_string()),
            likeness(lang, item.bits),
            console.system(lang, &item.system).into(),
            moment(item.opened_at).into(),
            moment(item.postponed_at).into(),
        ]
    };
    let heads = lang.t(
        "问题|对象|涉及救助和发放（条）|匹配程度|来源系统|提出时间|暂缓时间",
        "about|who|benefits and payments|likeness|system|opened|put off",
    );
    let heads: Vec<&str> = heads.split('|').collect();
    let none = lang.t("没有待核实的人员。", "Nothing is open.");
    let caption = lang.t("疑似重复人员（涉及救助和发放多的在前）", "Open, those first at which most is at stake");
    let page = Page::new(lang.t("疑似重复人员核实", "Identity review"));
    Ok(page.table_or(caption, &heads, items.iter().map(row).collect(), none).cut_at(lang, MOST))
}

/// The weight of evidence in a word; the engine links by itself from about twenty bits on.
fn likeness(lang: Lang, bits: f64) -> Cell {
    let (zh, en) = match bits {
        15.0.. => ("高", "high"),
        8.0.. => ("中", "medium"),
        _ => ("低", "low"),
    };
    #[allow(clippy::cast_possible_truncation, reason = "tenths of a bit are small")]
    let rank = -(bits * 10.0) as i64;
    Cell::from(lang.t(zh, en)).rank(rank)
}

/// What a question is about.
pub(super) fn about(lang: Lang, reason: &str) -> String {
    let zh = match reason {
        "uncertain-match" => "可能是同一人",
        "two-valid-numbers" => "可能是同一人，但有两个有效证件号",
        "ambiguous" => "与多人相近",
        "number-held-by-other-name" => "证件号已属另一姓名",
        "reference-held-by-other-name" => "同一账号或编号下有不同姓名",
        _ => return reason.to_owned(),
    };
    lang.t(zh, reason).to_owned()
}

/// `GET /console/reviews/{id}`
pub(in super::super) async fn review(State(console): State<Arc<Console>>, viewer: Viewer, Path(id): Path<String>) -> Response {
    show(&viewer, question(&console, &viewer, &id, None).await)
}

/// `POST /console/reviews/{id}/unmask`
pub(in super::super) async fn unmask_review(State(console): State<Arc<Console>>, Path(id): Path<String>, act: Act) -> Response {
    let page = match act.viewer.need(Right::Unmask).and_then(|()| act.fields.reason()) {
        Ok(reason) => question(&console, &act.viewer, &id, Some(reason)).await,
        Err(fault) => Err(fault),
    };
    show(&act.viewer, page)
}

/// A question that the viewer may decide.
async fn sides(console: &Console, viewer: &Viewer, id: &str) -> Result<Sides, Fault> {
    viewer.need(Right::Decide)?;
    let sides = console.desk()?.index.review(id).await?;
    let event = sides.item.event_id.as_str();
    let divisions = divisions(&console.hub.store, &[event]).await.map_err(|error| error.fault())?;
    if viewer.sees(divisions.get(event).map_or("", String::as_str)) { Ok(sides) } else { Err(not_there()) }
}

async fn question(console: &Console, viewer: &Viewer, id: &str, reason: Option<&str>) -> Result<Page, Fault> {
    let (lang, sides) = (viewer.lang, sides(console, viewer, id).await?);
    let item = &sides.item;
    if let Some(reason) = reason {
        let keys = [item.person_key.as_str(), item.other_key.as_str()];
        let people = if item.is_about_one() { &keys[..1] } else { &keys[..] };
        let sights = people.iter().map(|about| Sight { what: "review", about, system: &item.system, dataset: "person" });
        console.saw(viewer, &sights.collect::<Vec<_>>(), reason).await?;
    }
    let compared = sides.compare(reason.is_some());
    let page = Page::new(lang.t("疑似重复人员核实", "Identity review"))
        .with(summary(lang, item))
        .with(Part::Sides(cards(lang, item, &compared)))
        .table(
            lang.t("逐项比较", "Side by side"),
            &[lang.t("字段", "field"), lang.t("比较", "comparison")],
            compared.iter().map(|one| vec![field(lang, one.field).into(), compared_in_words(lang, one).into()]).collect(),
        );
    if item.state != "open" && item.other_answer().is_none() {
        return Ok(page);
    }
    let page = match &sides.renumbered {
        Some(word) if !item.is_about_one() => page.with(renumbered(lang, &shown(&word.said, reason.is_some()))),
        _ => page,
    };
    let page = page.with(decision(lang, item));
    let caption = lang.t("查看完整信息", "See it in plain");
    Ok(match reason {
        Some(_) => page
            .note("good", lang.t("以上为完整信息，本次查看已记入审计日志。", "In plain; that you saw it stands in the ledger.")),
        None if viewer.may(Right::Unmask) => {
            page.with(Form::post(caption, format!("/console/reviews/{}/unmask", item.id), vec![Input::reason(lang)], caption))
        }
        None => page,
    })
}

/// What each side says; what differs is marked.
fn cards(lang: Lang, item: &Item, compared: &[Compared]) -> [Side; 2] {
    let side = |title: &str, of: fn(&Compared) -> &Vec<String>| {
        let row = |one: &Compared| {
            let differs = !one.person.is_empty() && !one.other.is_empty() && one.person != one.other;
            let said = match of(one).join("；") {
                // The engine compared what no record says: birthday and sex stand in the number.
                none if none.is_empty() && one.tenths.is_some() => lang.t("由证件号推定", "from the number").to_owned(),
                none if none.is_empty() => "–".to_owned(),
                said => said,
            };
            (field(lang, one.field), said, differs)
        };
        Side { title: title.to_owned(), rows: compared.iter().map(row).collect() }
    };
    let (one, other) = match item.is_about_one() {
        true => (lang.t("已登记的人员", "The person"), lang.t("新的记录", "Its new record")),
        false => (lang.t("人员甲", "One person"), lang.t("人员乙", "The other")),
    };
    [side(one, |one| &one.person), side(other, |one| &one.other)]
}

fn compared_in_words(lang: Lang, one: &Compared) -> String {
    if one.level.is_empty() { lang.t("未比较", "not compared").to_owned() } else { compared(lang, &one.level) }
}

fn summary(lang: Lang, item: &Item) -> Part {
    let state = if item.decision.is_empty() { &item.state } else { &item.decision };
    let rows = [
        (lang.t("问题", "About"), Cell::from(about(lang, &item.reason))),
        (lang.t("匹配程度", "Likeness"), likeness(lang, item.bits)),
        (lang.t("状态", "State"), super::decisions::answered(lang, state, item.is_about_one()).into()),
        (lang.t("数据记录", "Record"), Cell::link(lang.t("查看", &item.event_id), format!("/console/records/{}", item.event_id))),
    ];
    let rows = rows.into_iter().map(|(name, cell)| (name.to_owned(), cell)).collect();
    Part::Pairs { caption: lang.t("概要", "In short").to_owned(), rows }
}

/// What the record says that waits with another number.
fn renumbered(lang: Lang, said: &BTreeMap<&str, String>) -> Part {
    let caption = lang.t("人员乙的一条记录改用了人员甲的证件号", "A record of the other now gives the number of the one");
    let rows = said.iter().map(|(name, value)| (field(lang, name), Cell::from(value.as_str()))).collect();
    Part::Pairs { caption: caption.to_owned(), rows }
}

fn decision(lang: Lang, item: &Item) -> Part {
    let button = |value, label: &str| Button { name: "answer", value, label: label.to_owned() };
    let later = button("later", lang.t("暂缓处理", "Later"));
    let award = button("correct", lang.t("非同一人，证件号属于人员甲", "Two persons, and the number is the first one's"));
    // Enter presses the first, which changes nobody or asks once more.
    let buttons = match item.is_about_one() {
        _ if item.other_answer() == Some(Answer::Correct) => vec![award],
        _ if item.other_answer().is_some() => vec![button("reject", lang.t("退回证件号", "Give the number back"))],
        _ if item.is_renumbering() => vec![
            later,
            button("correct", lang.t("原证件号有误", "The earlier number was wrong")),
            button("reject", lang.t("新证件号有误", "The new number is wrong")),
            button("accept", lang.t("一人有两个证件号", "One person with both numbers")),
        ],
        true => vec![
            later,
            button("accept", lang.t("记录正确", "The record is right")),
            button("reject", lang.t("记录有误", "The record is wrong")),
        ],
        false => {
            let both = [button("accept", lang.t("同一人", "One person")), button("reject", lang.t("非同一人", "Two persons"))];
            both.into_iter().chain(item.is_claim().then_some(award)).chain([later]).collect()
        }
    };
    let (caption, action) = (lang.t("决定", "Decide").to_owned(), format!("/console/reviews/{}", item.id));
    Part::Form(Form { caption, action, method: "post", inputs: vec![Input::reason(lang)], buttons })
}

/// How near two values are.
fn compared(lang: Lang, level: &str) -> String {
    let zh = match level {
        "equal" => "一致",
        "one-digit" | "one-edit" => "差一位",
        "two-edits" => "差两位",
        "swapped" => "次序颠倒",
        "lunar" => "农历与公历",
        "close" | "near" | "start" => "相近",
        "year" => "同年",
        "vague" => "不完整",
        "door" | "place" | "district" => "部分一致",
        "sibling" => "仅顺序码不同",
        "conflict" => "冲突",
        "differs" | "none" => "不同",
        "homophone" => "同音",
        "look-alike" => "形近",
        "wild" | "letters" | "dropped" => "部分文字不可辨认",
        "one-character" => "差一字",
        "given-name" => "仅名相同",
        "surname" => "仅姓相同",
        _ => "相近",
    };
    lang.t(zh, level).to_owned()
}

pub(super) fn field(lang: Lang, name: &str) -> String {
    let zh = match name {
        "name" => "姓名",
        "id_number" => "证件号",
        "birth_date" => "出生日期",
        "sex" => "性别",
        "address" => "住址",
        "phone" => "电话",
        _ => "其他",
    };
    lang.t(zh, name).to_owned()
}

/// What came of an answer.
enum Decided {
    /// It must be confirmed.
    Asked(Page),
    /// The merge that it made, if it made one.
    Done(String),
}

/// `POST /console/reviews/{id}`
pub(in super::super) async fn answer(State(console): State<Arc<Console>>, Path(id): Path<String>, act: Act) -> Response {
    match decide(&console, &act, &id).await {
        Ok(Decided::Asked(page)) => show(&act.viewer, Ok(page)),
        Ok(Decided::Done(change)) if change.is_empty() => Redirect::to("/console/reviews").into_response(),
        // From there it can be taken back.
        Ok(Decided::Done(change)) => Redirect::to(&super::changes::address(&change)).into_response(),
        Err(fault) => view::fault(&act.viewer, &fault),
    }
}

/// Asks once more before two citizens become one: receivers are told within seconds, and Enter in the field of the reason presses
/// the first button of a form.
fn confirm(lang: Lang, sides: &Sides, answer: Answer, reason: &str) -> Page {
    let (value, told, button) = match answer {
        Answer::Correct if sides.item.is_claim() => (
            "correct",
            lang.t("证件号将由人员乙转归人员甲", "The number goes from the second person to the first"),
            lang.t("确认转移证件号", "Give the number over"),
        ),
        Answer::Reject => (
            "reject",
            lang.t("证件号将由人员甲退回人员乙", "The number goes back from the first person to the second"),
            lang.t("确认退回证件号", "Give the number back"),
        ),
        Answer::Correct => (
            "correct",
            lang.t(
                "改用新证件号的记录将归入该号的持有人，两人可能因此合并，并通知所有接收方",
                "The record goes to who has its new number; the two may become one, and all receivers are told",
            ),
            lang.t("确认更正证件号", "Correct the number"),
        ),
        _ => (
            "accept",
            lang.t("这两人将合并为一人，并通知所有接收方", "These two become one, and all receivers are told"),
            lang.t("确认合并为同一人", "They are one person"),
        ),
    };
    let item = &sides.item;
    let compared = sides.compare(false);
    let names = compared.iter().find(|one| one.field == "name");
    let person = |key: &str, names: Option<&Vec<String>>| {
        let names = names.map(|names| names.join("; ")).unwrap_or_default();
        vec![Cell::from(names), Cell::from(key).look("code")]
    };
    let rows = vec![
        person(item.person_key.as_str(), names.map(|one| &one.person)),
        person(item.other_key.as_str(), names.map(|one| &one.other)),
    ];
    let inputs = vec![Input::hidden("reason", reason), Input::hidden("confirmed", "yes")];
    let form = Form {
        caption: lang.t("确认", "Confirm").to_owned(),
        action: format!("/console/reviews/{}", item.id),
        method: "post",
        inputs,
        buttons: vec![Button { name: "answer", value, label: button.to_owned() }],
    };
    let heads = [lang.t("姓名", "name"), lang.t("人员编号", "person key")];
    Page::new(lang.t("疑似重复人员核实", "Identity review")).table(told, &heads, rows).with(Part::Form(form))
}

async fn decide(console: &Console, act: &Act, id: &str) -> Result<Decided, Fault> {
    let answer = match act.fields.get("answer") {
        "accept" => Answer::Accept,
        "reject" => Answer::Reject,
        "correct" => Answer::Correct,
        "later" => Answer::Later,
        _ => return Err(foreign()),
    };
    let reason = format!("{}: {}", act.viewer.name, act.fields.reason()?);
    let sides = sides(console, &act.viewer, id).await?;
    let merges = matches!(answer, Answer::Accept | Answer::Correct) && !sides.item.is_about_one();
    let is_revised = sides.item.other_answer() == Some(answer);
    if (merges || is_revised) && act.fields.get("confirmed").is_empty() {
        return Ok(Decided::Asked(confirm(act.viewer.lang, &sides, answer, act.fields.reason()?)));
    }
    let _turn = console.writing.lock().await;
    console.desk()?.answer(id, answer, &reason).await.map(|item| Decided::Done(item.change))
}
