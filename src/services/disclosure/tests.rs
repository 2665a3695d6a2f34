use proptest::prelude::*;
use serde_json::{Value, json};
use time::macros::date;

use super::{item::WITHHELD, *};
use db::Store;
use model::event::{cloud_event::placeholder_event, object_of};
use settings::keys::Keys;

/// Builds a notice event, with the fields in `change` overridden.
fn event(change: Value, op: &str, sequence: i64) -> model::event::Event {
    let mut record = json!({
        "notice_no": "GS1", "kind": "REVIEW", "division_code": "220171001001", "title": "王小明尿毒症救助公示", "from_date": "2017-07-03",
        "to_date": "2017-07-10", "places": ["web"], "hotline": "0431-88880001", "case_nos": ["C1"],
        "objections": [{ "at": "2017-07-04T09:00:00+08:00", "by": "李桂芝", "content": "他家有车" }],
        "items": [{ "head_name": "王建国", "covered_count": 2, "per_capita_income": "310.50", "amount_month": "660.00" }]
    });
    record.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    let mut event = placeholder_event(b"");
    event.kind = format!("disclosure-notice.{op}");
    event.sequence = sequence;
    event.data.record = record;
    event
}

/// Builds a rural dibao case of 王建国, with the fields in `change` overridden.
fn case(change: &Value) -> model::event::Event {
    let mut event = placeholder_event(b"");
    let mut record = json!({ "category": "RD", "status": "IN_BENEFIT", "division_code": "220171001001",
        "applicant_name": "王建国", "applicant_id_number": "220171197001010053" });
    record.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    (event.kind, event.data.record) = ("assistance-case.upsert".to_owned(), record);
    event
}

struct Fixture {
    _dir: tempfile::TempDir,
    store: Store,
    keys: Keys,
}

impl Fixture {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        Self { _dir: dir, store, keys: Keys::dry_run() }
    }

    async fn store_event(&self, object: &str, event: &model::event::Event) {
        let event =
            model::event::Event { source: String::new(), dataschema: String::new(), subject: object.to_owned(), ..event.clone() };
        let mut tx = self.store.begin().await.unwrap();
        store_notices(&mut tx, &self.keys, std::iter::once(&event)).await.unwrap();
        tx.commit().await.unwrap();
    }

    async fn case(&self, object: &str, change: Value) {
        self.store_event(object, &case(&change)).await;
    }

    async fn on(&self, day: time::Date, prefix: &str) -> Vec<Notice> {
        current_notices(&self.store, &self.keys, day, prefix, ("", ""), 100).await.unwrap()
    }
}

#[tokio::test]
async fn publishes_notices_between_their_dates_and_lists_until_deleted() {
    let world = Fixture::new().await;
    world.store_event("a", &event(json!({}), "upsert", 1)).await;
    let mut list = event(json!({ "kind": "LIST" }), "upsert", 1);
    list.data.record.as_object_mut().unwrap().remove("to_date");
    world.store_event("b", &list).await;
    let name_of = |id: &str| ["a", "b"].into_iter().find(|name| object_of("", "", "", name) == id).unwrap().to_owned();
    let ids = async |day| {
        let mut names: Vec<String> = world.on(day, "22").await.iter().map(|one| name_of(&one.id)).collect();
        names.sort();
        names
    };
    assert_eq!(ids(date!(2017 - 07 - 02)).await, Vec::<String>::new());
    assert_eq!(ids(date!(2017 - 07 - 03)).await, ["a", "b"]);
    assert_eq!(ids(date!(2017 - 07 - 10)).await, ["a", "b"], "the last day counts");
    assert_eq!(ids(date!(2017 - 07 - 11)).await, ["b"]);
    assert_eq!(world.on(date!(2017 - 07 - 05), "220172").await, []);
    // A stale version does not revive a notice, and a deletion removes it.
    world.store_event("a", &event(json!({ "to_date": "2017-07-04" }), "upsert", 2)).await;
    world.store_event("a", &event(json!({}), "upsert", 1)).await;
    assert_eq!(ids(date!(2017 - 07 - 05)).await, ["b"]);
    world.store_event("b", &event(json!({}), "delete", 3)).await;
    assert_eq!(ids(date!(2017 - 07 - 05)).await, Vec::<String>::new());
}

#[tokio::test]
async fn shows_and_stores_only_publishable_fields() {
    let world = Fixture::new().await;
    world.store_event("a", &event(json!({}), "upsert", 1)).await;
    let shown = serde_json::to_value(&world.on(date!(2017 - 07 - 05), "22").await[0]).unwrap();
    assert_eq!(
        shown["items"],
        json!([{ "head_name": "王建国", "covered_count": 2, "per_capita_income": "310.50", "amount_month": "660.00" }])
    );
    let text = shown.to_string();
    for secret in ["王小明", "尿毒症", "李桂芝", "车", "C1"] {
        assert!(!text.contains(secret), "{secret}: {text}");
    }
    assert!(shown["title"].as_str().unwrap().ends_with("审核公示"), "{text}");
    let row = &world
        .store
        .read("SELECT kind || division || from_date || to_date || hotline || body FROM public_notice", &[])
        .await
        .unwrap()[0];
    assert!(!row.text(0).contains("王建国"), "names are encrypted");
    let earlier = json!([{ "head_name": "李四艾滋", "covered_count": 1, "amount_month": "480.00" }]).to_string();
    world.store.write("UPDATE public_notice SET body = $1", &[world.keys.seal(earlier.as_bytes()).into()]).await.unwrap();
    assert_eq!(
        world.on(date!(2017 - 07 - 05), "22").await[0].items[0].head_name,
        WITHHELD,
        "lines stored by an earlier release are revalidated"
    );
}

/// A list has no end date, so it would otherwise name the household forever.
#[tokio::test]
async fn removes_a_household_that_left_dibao_from_earlier_lists() {
    let world = Fixture::new().await;
    let ended = |category: &str| {
        let history = json!([{ "step": "TERMINATED", "at": "2017-07-05T10:00:00+08:00" }]);
        json!({ "category": category, "status": "TERMINATED", "history": history })
    };
    world.case("rural", ended("RD")).await;
    world.store_event("list", &event(json!({ "kind": "LIST", "to_date": "" }), "upsert", 1)).await;
    let (last, end, next) = (date!(2017 - 07 - 04), date!(2017 - 07 - 05), date!(2017 - 07 - 06));
    assert_eq!((world.on(last, "22").await.len(), world.on(end, "22").await.len()), (1, 0));
    world.store_event("elsewhere", &event(json!({ "kind": "LIST", "division_code": "220171002200" }), "upsert", 1)).await;
    let page = current_notices(&world.store, &world.keys, next, "22", ("", ""), 1).await.unwrap();
    assert_eq!(page[0].division, "220171002200", "the page is still full");
    world.store_event("anew", &event(json!({ "kind": "LIST", "from_date": "2017-07-06" }), "upsert", 1)).await;
    world.store_event("change", &event(json!({ "kind": "CHANGE" }), "upsert", 1)).await;
    assert_eq!(world.on(next, "22").await.len(), 3);
    // A household that moved to the other kind of dibao, or a namesake who has it, stays on the list.
    for (status, shown) in [("SUBMITTED", 3), ("IN_BENEFIT", 4)] {
        world.case("urban", json!({ "category": "UD", "status": status })).await;
        assert_eq!(world.on(next, "22").await.len(), shown, "{status}");
    }
    let mut deletion = placeholder_event(b"");
    "assistance-case.delete".clone_into(&mut deletion.kind);
    for object in ["urban", "rural"] {
        world.store_event(object, &deletion).await;
        assert_eq!(world.on(next, "22").await.len(), 3, "{object}");
    }
    for corrected in [json!({}), ended("TA")] {
        world.case("rural", corrected).await;
        assert_eq!(world.on(next, "22").await.len(), 4);
    }
}

/// Neither an edit of the ended case nor a new application puts the household back on the list.
#[tokio::test]
async fn only_granted_dibao_puts_a_household_back_on_a_list() {
    let version = |&(status, day): &(&str, u8)| {
        case(&json!({ "status": status, "history": [{ "step": status, "at": format!("2017-07-{day:02}T10:00:00+08:00") }] }))
    };
    for (later, shown) in [
        (vec![("TERMINATED", 20)], 0),
        (vec![("SUBMITTED", 10), ("REJECTED", 12)], 0),
        (vec![("SUBMITTED", 10), ("TERMINATED", 20)], 0),
        (vec![("IN_BENEFIT", 10), ("SUBMITTED", 12)], 1),
        (vec![("SUBMITTED", 10), ("APPROVED", 12)], 1),
        (vec![("IN_BENEFIT", 10), ("TERMINATED", 20)], 0),
        // The end date was a mistake.
        (vec![("TERMINATED", 31)], 1),
    ] {
        let records: Vec<_> = [("TERMINATED", 5)].iter().chain(&later).map(version).collect();
        for first in 1..=records.len() {
            let world = Fixture::new().await;
            world.store_event("list", &event(json!({ "kind": "LIST", "to_date": "" }), "upsert", 1)).await;
            for batch in [&records[..first], &records[first..]] {
                let mut tx = world.store.begin().await.unwrap();
                store_notices(&mut tx, &world.keys, batch.iter()).await.unwrap();
                tx.commit().await.unwrap();
            }
            assert_eq!(world.on(date!(2017 - 07 - 20), "22").await.len(), shown, "{later:?} {first}");
        }
    }
}

#[tokio::test]
async fn withholds_the_name_of_a_child() {
    let world = Fixture::new().await;
    let today = model::clock::today();
    world.store_event("list", &event(json!({ "kind": "LIST", "to_date": "" }), "upsert", 1)).await;
    for (age, shown) in [(12, WITHHELD), (19, "王建国")] {
        world.case("rural", json!({ "applicant_id_number": format!("220171{}01010053", today.year() - age) })).await;
        assert_eq!(world.on(today, "22").await[0].items[0].head_name, shown);
    }
}

/// A system may end a case without sending the applicant's ID number.
#[tokio::test]
async fn a_version_without_an_id_number_keeps_a_child_withheld() {
    let today = model::clock::today();
    let child = case(&json!({ "applicant_id_number": format!("220171{}01010053", today.year() - 12) }));
    for batch in [1, 2] {
        let world = Fixture::new().await;
        world.store_event("list", &event(json!({ "kind": "LIST", "to_date": "" }), "upsert", 1)).await;
        for records in [child.clone(), case(&json!({ "applicant_id_number": null }))].chunks(batch) {
            let mut tx = world.store.begin().await.unwrap();
            store_notices(&mut tx, &world.keys, records.iter()).await.unwrap();
            tx.commit().await.unwrap();
        }
        assert_eq!(world.on(today, "22").await[0].items[0].head_name, WITHHELD, "{batch}");
    }
}

/// The list may have the county's new code while the case has the old one, or the reverse.
#[tokio::test]
async fn withholds_a_child_under_either_county_code() {
    let (world, today) = (Fixture::new().await, model::clock::today());
    let number = format!("220171{}01010053", today.year() - 12);
    for (list, home, shown) in [
        ("220184100200", "220381100200", WITHHELD),
        ("220381101200", "220184101200", WITHHELD),
        ("220184102200", "220381102201", "王建国"),
    ] {
        world.store_event(list, &event(json!({ "kind": "LIST", "to_date": "", "division_code": list }), "upsert", 1)).await;
        world.case(home, json!({ "division_code": home, "applicant_id_number": number })).await;
        assert_eq!(world.on(today, list).await[0].items[0].head_name, shown, "{list}");
    }
}

/// A case may move to another village or to a guardian, while the list keeps the old village and name.
#[tokio::test]
async fn a_case_applies_to_its_former_villages_and_names() {
    let today = model::clock::today();
    let child = json!({ "applicant_id_number": format!("220171{}01010053", today.year() - 12) });
    let history = json!([{ "step": "TERMINATED", "at": "2017-07-05T10:00:00+08:00" }]);
    for (field, other, batch) in [("division_code", "220171002200", 1), ("applicant_name", "李桂芝", 2)] {
        let world = Fixture::new().await;
        world.store_event("list", &event(json!({ "kind": "LIST", "to_date": "" }), "upsert", 1)).await;
        let after = async |records: &[model::event::Event]| {
            for records in records.chunks(batch) {
                let mut tx = world.store.begin().await.unwrap();
                store_notices(&mut tx, &world.keys, records.iter()).await.unwrap();
                tx.commit().await.unwrap();
            }
            world.on(today, "22").await.iter().map(|notice| notice.items[0].head_name.clone()).collect::<String>()
        };
        let ended = json!({ field: other, "status": "TERMINATED", "history": history });
        assert_eq!(after(&[case(&child), case(&json!({ field: other }))]).await, WITHHELD, "{field}");
        assert_eq!(after(&[case(&ended)]).await, "", "{field}");
        assert_eq!(after(&[case(&json!({ field: other }))]).await, WITHHELD, "{field}: the end was undone");
        world.case("urban", json!({ field: other, "category": "UD" })).await;
        assert_eq!(after(&[case(&ended)]).await, WITHHELD, "{field}: it has the other kind of dibao");
    }
}

/// Within one batch, the case passes through a guardian's name or another village, and has no ID number.
#[tokio::test]
async fn a_child_stays_withheld_across_the_versions_of_a_batch() {
    let bare = |village: &str| json!({ "applicant_id_number": null, "division_code": village });
    let (listed, other) = ("220171001001", "220171002200");
    assert_eq!(shown_after(listed, [json!({ "applicant_name": "李桂芝" }), bare(listed)]).await, WITHHELD);
    assert_eq!(shown_after(other, [bare(listed), bare(other)]).await, WITHHELD);
}

/// Stores a child's case in a village, applies a batch of two more versions, and returns the name that the list shows.
async fn shown_after(village: &str, changes: [Value; 2]) -> String {
    let (world, today) = (Fixture::new().await, model::clock::today());
    world.store_event("list", &event(json!({ "kind": "LIST", "to_date": "" }), "upsert", 1)).await;
    let child = case(&json!({ "applicant_id_number": format!("220171{}01010053", today.year() - 12), "division_code": village }));
    for batch in [vec![child], changes.iter().map(case).collect()] {
        let mut tx = world.store.begin().await.unwrap();
        store_notices(&mut tx, &world.keys, batch.iter()).await.unwrap();
        tx.commit().await.unwrap();
    }
    world.on(today, "22").await[0].items[0].head_name.clone()
}

/// By its UTC date, an end early on the list's first day would precede the list.
#[tokio::test]
async fn converts_an_end_time_in_utc_to_the_date_in_china() {
    let world = Fixture::new().await;
    world.store_event("list", &event(json!({ "kind": "LIST" }), "upsert", 1)).await;
    assert_eq!(world.on(date!(2017 - 07 - 05), "22").await.len(), 1);
    let mut ended = case(&json!({ "status": "TERMINATED" }));
    ended.time = "2017-07-02T16:00:00Z".to_owned();
    world.store_event("case", &ended).await;
    assert!(world.on(date!(2017 - 07 - 05), "22").await.is_empty());
}

/// Leading zeros must not make an amount look like a phone number.
#[test]
fn accepts_amounts_with_leading_zeros() {
    let line = |amount: &str| json!({ "head_name": "王建国", "covered_count": 2, "per_capita_income": "0000000.00", "amount_month": amount });
    let item = NoticeItem::of(&line("0000000660.00")).unwrap().revalidate("LIST").unwrap();
    assert_eq!((item.per_capita_income.as_deref(), item.amount_month.as_str()), (Some("0.00"), "660.00"));
    let stored: NoticeItem = serde_json::from_value(line("00000660.00")).unwrap();
    assert!(stored.revalidate("LIST").is_some());
    assert_eq!(NoticeItem::of(&line("008880001.00")).unwrap().revalidate("LIST"), None);
}

#[test]
fn rejects_a_phone_number_as_an_amount() {
    let shown = |kind: &str, income: &str, amount: &str| {
        let line = json!({ "head_name": "王建国", "covered_count": 2, "per_capita_income": income, "amount_month": amount });
        NoticeItem::of(&line).unwrap().revalidate(kind).map(|item| item.per_capita_income.is_some())
    };
    assert_eq!(shown("LIST", "310.50", "999999.99"), Some(true));
    assert_eq!(shown("LIST", "310.50", "8880001.00"), None);
    assert_eq!(shown("LIST", "88880001.00", "660.00"), Some(false));
    assert_eq!(shown("DONATION", "310.50", "1000000.00"), Some(true));
}

#[tokio::test]
async fn a_damaged_notice_does_not_hide_the_others() {
    let world = Fixture::new().await;
    for object in ["a", "b", "c", "d"] {
        world.store_event(object, &event(json!({}), "upsert", 1)).await;
    }
    let day = date!(2017 - 07 - 05);
    let all = current_notices(&world.store, &world.keys, day, "22", ("", ""), -1).await.unwrap();
    assert_eq!(all.len(), 4, "SQLite treats -1 as no limit");
    world
        .store
        .write("UPDATE public_notice SET body = 'damaged' WHERE object_id = $1", &[all[0].id.as_str().into()])
        .await
        .unwrap();
    let page = current_notices(&world.store, &world.keys, day, "22", ("", ""), 2).await.unwrap();
    assert_eq!(page.iter().map(|notice| &notice.id).collect::<Vec<_>>(), [&all[1].id, &all[2].id], "the page is still full");
    world.store.write("UPDATE public_notice SET body = 'damaged'", &[]).await.unwrap();
    assert!(
        current_notices(&world.store, &world.keys, day, "22", ("", ""), 2).await.is_err(),
        "damaged notices must not look like an empty result"
    );
}

#[test]
fn withholds_text_that_is_not_a_single_name() {
    for (given, shown) in [
        ("王建国", "王建国"),
        ("欧阳建国", "欧阳建国"),
        ("阿依古丽·买买提", "阿依古丽·买买提"),
        ("王建国220171197001010053", WITHHELD),
        ("22017119700101005X", WITHHELD),
        ("王建国(女儿王小红)", WITHHELD),
        ("王建国之女", WITHHELD),
        ("王丽之孙", WITHHELD),
        ("王丽女婴", WITHHELD),
        ("王丽外孙", WITHHELD),
        ("王丽之妻", WITHHELD),
        ("王羲之", "王羲之"),
        ("王之涣", "王之涣"),
        ("王建国王小红", WITHHELD),
        ("建国尿毒症", WITHHELD),
        ("王癌", WITHHELD),
        ("张三智障", WITHHELD),
        ("李四艾滋", WITHHELD),
        ("王五瘫痪", WITHHELD),
        ("郑十孤儿", WITHHELD),
        ("李四梅毒", WITHHELD),
        ("赵六吸毒", WITHHELD),
        ("孤女王丽", WITHHELD),
        ("王丽弃婴", WITHHELD),
        ("阿里·买买提监护人王强", WITHHELD),
        ("张伟李娜", WITHHELD),
        ("张王小明", "张王小明"),
        ("斯琴高娃", "斯琴高娃"),
        ("苏龙高娃", "苏龙高娃"),
        ("", WITHHELD),
        ("王", WITHHELD),
    ] {
        let item = NoticeItem::of(&json!({ "head_name": given, "covered_count": 1, "amount_month": "480.00" })).unwrap();
        assert_eq!(item.head_name, shown, "{given}");
    }
    for bad in [
        json!({ "covered_count": 1 }),
        json!({ "amount_month": "1.00" }),
        json!({ "covered_count": 99, "amount_month": "1.00" }),
        json!("x"),
    ] {
        assert_eq!(NoticeItem::of(&bad), None, "{bad}");
    }
    assert_eq!(
        ["0431-88880001", "12345", "13800000000", "220171197001010053", "王"].map(super::item::publishable_hotline),
        [Some("0431-88880001"), Some("12345"), None, None, None]
    );
    assert_eq!(["138-0000-0000", "013800000000", "86-13800000000"].map(super::item::publishable_hotline), [None; 3]);
    assert_eq!(["13800000000-1", "138000000001", "1380000000"].map(super::item::publishable_hotline), [None; 3]);
    for office in ["010-88880001", "0431-12349", "86130001-8001", "400-888-0001"] {
        assert_eq!(super::item::publishable_hotline(office), Some(office));
    }
}

proptest! {
    /// Whatever a source writes in any field, the output has no long number and no text other than a Chinese name.
    #[test]
    fn only_names_and_amounts_are_published(
        name in "\\PC{0,30}", income in "\\PC{0,20}", amount in "[0-9.]{0,20}", number in "[1-9][0-9]{16}[0-9X]", where_ in 0_usize..3,
    ) {
        let mut fields = [name, income, amount];
        fields[where_].push_str(&number);
        let value = json!({ "head_name": fields[0], "covered_count": 2, "per_capita_income": fields[1], "amount_month": fields[2], "id_number": number, "illness": "癌" });
        if let Some(item) = NoticeItem::of(&value) {
            let text = serde_json::to_string(&item).unwrap();
            let longest = text.split(|c: char| !c.is_ascii_digit()).map(str::len).max().unwrap_or(0);
            prop_assert!(longest <= 9 && !text.contains('癌'), "{text}");
            prop_assert!(item.head_name == WITHHELD || item.head_name.chars().all(|c| model::china::text::is_ideograph(c) || c == '·'));
        }
    }
}

/// The schema accepts `2.0` as an integer.
#[test]
fn accepts_a_count_written_as_a_float() {
    let count = |count: Value| {
        NoticeItem::of(&json!({ "head_name": "王建国", "covered_count": count, "amount_month": "660.00" }))
            .map(|item| item.covered_count)
    };
    assert_eq!([json!(2.0), json!(2.5), json!("2.0")].map(count), [Some(2), None, None]);
}
