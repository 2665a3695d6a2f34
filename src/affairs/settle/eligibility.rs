//! Who is entitled on the day of admission, by what the hub knows of the person and the household.
//!
//! Answers are kept in memory for [`BOUND`] at most, and say how old they are: a status that changed since is noticed after
//! that, and a settlement under the old one by rule R5. The version of an answer is a digest of the records it stands on.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use moka::sync::Cache;
use rust_decimal::Decimal;
use rustc_hash::FxHashMap;
use serde::Serialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use time::Date;

use super::{
    desk::{BAD_REQUEST, Error},
    policy::Policy,
};
use base::{
    clock,
    config::keys::Keys,
    domain::{resident_id::ResidentId, text::mask},
    envelope::unlike_numbers,
    error::Fault,
};
use people::identity::IdentityKeys;
use store::{Row, Store};

/// Longest that an answer is given again without a look at the records.
pub const BOUND: Duration = Duration::from_secs(60);
/// Answers in memory; about 200 bytes each.
const MOST: u64 = 200_000;
/// The foremost counts.
const PRIORITY: [&str; 6] = ["TK", "DB", "PV", "LI", "YF", "EP"];

/// What the window is told.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Answer {
    pub eligible: bool,
    /// The foremost category; none where nobody is entitled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
    /// Masked.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Why not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<&'static str>,
    pub date: String,
    /// The same for the same records.
    pub snapshot: String,
    /// Seconds since the records were read, at most [`BOUND`].
    pub age_seconds: u64,
    /// What is left of the year's cap, by service; services without a cap are not there.
    pub cap_left: BTreeMap<String, String>,
}

/// What the records say, without what changes with every settlement.
#[derive(Debug, Clone)]
pub(super) struct Snapshot {
    pub category: Option<&'static str>,
    pub reason: Option<&'static str>,
    /// Division of the record that entitles, twelve digits: its county pays.
    pub home: String,
    /// As much of the name as tells the clerk that the number is the patient's.
    name: String,
    /// By which the ledger knows the person; empty where nobody is known.
    pub person: String,
    pub version: String,
    read: Instant,
}

impl Snapshot {
    /// With what is left of the caps.
    pub(super) fn answer(&self, day: Date, policy: &Policy, used: &BTreeMap<String, Decimal>) -> Answer {
        let home = Some(self.home.as_str()).filter(|home| !home.is_empty());
        Answer {
            eligible: self.category.is_some(),
            category: self.category.map(str::to_owned),
            name: self.name.clone(),
            reason: self.reason,
            date: clock::iso_date(day),
            snapshot: self.version.clone(),
            age_seconds: self.read.elapsed().as_secs(),
            cap_left: self.category.map(|category| caps(policy, category, home, day, used)).unwrap_or_default(),
        }
    }
}

/// A record about the person or the household.
struct Fact {
    dataset: String,
    /// It names the person, not only the household.
    own: bool,
    division: String,
    body: Value,
}

/// Somebody with all records that count.
#[derive(Default)]
struct Known {
    person: String,
    name: String,
    version: Sha256,
    facts: Vec<Fact>,
}

/// Looks people up.
#[derive(Clone)]
pub struct Register {
    store: Store,
    keys: Keys,
    pub(super) identity: IdentityKeys,
    cache: Cache<(String, Date), Arc<Snapshot>>,
}

/// Persons by the hashes of their numbers, under the keys they have today.
const PERSONS: &str = "SELECT i.number_hash, COALESCE(r.new_key, i.person_key), p.profile FROM person_identifier i \
     LEFT JOIN person_redirect r ON r.old_key = i.person_key LEFT JOIN person p ON p.person_key = COALESCE(r.new_key, i.person_key) \
     WHERE i.active = 1 AND i.number_hash IN (SELECT value ->> 0 FROM {rows})";

/// What names a person under any key, and the cases and households that are held to it. Who has left a household is not helped by it.
/// The last columns are the key under which it names the person, if it does, and its household.
/// `CROSS JOIN` keeps SQLite to the order as written; by itself it begins with all links.
const RECORDS: &str = "WITH asked AS (SELECT DISTINCT value ->> 0 AS p FROM {rows}), \
     names AS (SELECT p, p AS k FROM asked UNION SELECT q.p, r.old_key FROM asked q CROSS JOIN person_redirect r WHERE r.new_key = q.p), \
     own AS (SELECT DISTINCT n.p, n.k, l.object_id AS o FROM names n CROSS JOIN fact_link l \
     WHERE l.kind = 'person' AND l.value = n.k AND l.gone = 0), \
     beside AS (SELECT DISTINCT own.p, b.object_id AS o FROM own CROSS JOIN fact_link a CROSS JOIN fact_link b \
     WHERE a.object_id = own.o AND a.kind = 'household' AND a.gone = 0 AND b.kind = 'household' AND b.value = a.value AND b.gone = 0), \
     every AS (SELECT p, o, MAX(k) AS k FROM (SELECT p, o, k FROM own UNION ALL SELECT p, o, '' FROM beside) AS found GROUP BY p, o), \
     wanted AS (SELECT p, o, k, 0 AS home FROM every UNION ALL SELECT p, o, k, 1 FROM own) \
     SELECT e.p, f.object_id, f.dataset, f.sequence, f.body, f.division, e.k, \
     COALESCE((SELECT MAX(h.value) FROM fact_link h WHERE h.object_id = e.o AND h.kind = 'household' AND h.gone = 0), '') \
     FROM wanted e CROSS JOIN fact f WHERE f.object_id = e.o AND f.deleted = 0 AND (e.home = 1 AND f.dataset = 'household' \
     OR e.home = 0 AND f.dataset IN ('assistance-case', 'welfare-entitlement', 'funeral-record')) ORDER BY e.p, f.object_id";

/// Numbers of all who are named by a record of assistance of a county, or live with somebody who is.
const RESIDENTS: &str = "WITH cases AS (SELECT object_id AS o FROM fact WHERE deleted = 0 \
     AND dataset IN ('assistance-case', 'welfare-entitlement') AND substr(division, 1, 6) = $1), \
     near AS (SELECT o FROM cases UNION SELECT b.object_id FROM cases CROSS JOIN fact_link a CROSS JOIN fact_link b \
     WHERE a.object_id = cases.o AND a.kind = 'household' AND a.gone = 0 AND b.kind = 'household' AND b.value = a.value AND b.gone = 0), \
     people AS (SELECT DISTINCT l.value AS k FROM near CROSS JOIN fact_link l \
     WHERE l.object_id = near.o AND l.kind = 'person' AND l.gone = 0) \
     SELECT DISTINCT i.number_hash, i.number FROM people LEFT JOIN person_redirect r ON r.old_key = people.k \
     JOIN person_identifier i ON i.person_key = COALESCE(r.new_key, people.k) WHERE i.active = 1";

impl Register {
    pub fn new(store: Store, keys: Keys) -> Self {
        let identity = IdentityKeys::of(&keys);
        Self { store, keys, identity, cache: Cache::builder().max_capacity(MOST).time_to_live(BOUND).build() }
    }

    /// The number in standard form, and what holds on a day.
    ///
    /// # Errors
    /// The number is none, or the store fails.
    pub(super) async fn look_up(&self, number: &str, day: Date) -> Result<(String, Arc<Snapshot>), Error> {
        let number = standard(number)?;
        let found = self.all(&[(number.clone(), day)]).await?.into_iter().next();
        // One question has one answer.
        let found = found.ok_or_else(|| store::Error::Failed("nobody was looked up".to_owned()))?;
        Ok((number, found))
    }

    /// What holds for each number, in standard form, on its day: two questions to the store, however many there are.
    pub(super) async fn all(&self, asked: &[(String, Date)]) -> Result<Vec<Arc<Snapshot>>, store::Error> {
        let keys: Vec<(String, Date)> = asked.iter().map(|(number, day)| (self.identity.number_hash(number), *day)).collect();
        let mut found: Vec<Option<Arc<Snapshot>>> = keys.iter().map(|key| self.cache.get(key)).collect();
        let missing: Vec<Value> =
            keys.iter().zip(&found).filter(|(_, known)| known.is_none()).map(|((hash, _), _)| json!([hash])).collect();
        if !missing.is_empty() {
            let known = self.read(&Value::Array(missing).to_string()).await?;
            for (key, slot) in keys.into_iter().zip(&mut found).filter(|(_, slot)| slot.is_none()) {
                let fresh = Arc::new(Snapshot::of(known.get(&key.0), key.1));
                self.cache.insert(key, Arc::clone(&fresh));
                *slot = Some(fresh);
            }
        }
        Ok(found.into_iter().flatten().collect())
    }

    /// Numbers of those whom the records of a county may entitle.
    pub(super) async fn residents(&self, county: &str) -> Result<Vec<String>, store::Error> {
        let rows = self.store.read(RESIDENTS, &[county.into()]).await?;
        Ok(rows.iter().filter_map(|row| self.identity.number(&row.text(1))).collect())
    }

    async fn read(&self, hashes: &str) -> Result<FxHashMap<String, Known>, store::Error> {
        let mut known: FxHashMap<String, Known> = FxHashMap::default();
        for row in self.store.read(PERSONS, &[hashes.into()]).await? {
            let name = self.identity.name(&row.text(2)).unwrap_or_default();
            known.insert(row.text(0), Known { person: row.text(1), name: mask(&name), ..Known::default() });
        }
        if known.is_empty() {
            return Ok(known);
        }
        let persons: Vec<Value> = known.values().map(|one| json!([one.person])).collect();
        let mut records: FxHashMap<String, Vec<Row>> = FxHashMap::default();
        for row in self.store.read(RECORDS, &[Value::Array(persons).to_string().into()]).await? {
            records.entry(row.text(0)).or_default().push(row);
        }
        // Two numbers may be one person's.
        for one in known.values_mut() {
            self.open(one, records.get(&one.person).map_or(&[], Vec::as_slice))?;
        }
        Ok(known)
    }

    /// Who lives in a household that does not cover him has nothing of its cases; tekun is a person's own.
    fn open(&self, known: &mut Known, records: &[Row]) -> Result<(), store::Error> {
        let body = |row: &Row| store::sealed::json::<Value>(&self.keys, row.str(4));
        let (households, others): (Vec<&Row>, Vec<&Row>) = records.iter().partition(|row| row.str(2) == "household");
        let mut uncovered = Vec::new();
        for row in households.into_iter().filter(|row| !row.str(7).is_empty()) {
            if body(row)?["members"].as_array().is_some_and(|keys| keys.iter().any(|key| key == row.str(6))) {
                uncovered.push(row.str(7));
            }
        }
        for row in others {
            let fact = Fact { dataset: row.text(2), own: !row.str(6).is_empty(), division: row.text(5), body: body(row)? };
            if fact.dataset != "assistance-case" || fact.body["category"] == "TK" || !uncovered.contains(&row.str(7)) {
                known.version.update(format!("{} {};", row.text(1), row.int(3)));
                known.facts.push(fact);
            }
        }
        Ok(())
    }
}

impl Snapshot {
    fn of(known: Option<&Known>, day: Date) -> Self {
        let read = Instant::now();
        let Some(known) = known else {
            let reason = Some("nobody is known by this number");
            let (home, name, person, version) = (String::new(), String::new(), String::new(), "none".to_owned());
            return Self { category: None, reason, home, name, person, version, read };
        };
        let (found, reason) = judge(&known.facts, day);
        let version = format!("s{}", unlike_numbers(&known.version.clone().finalize()[..8]));
        let (category, home) = found.map_or((None, String::new()), |(category, home)| (Some(category), home.to_owned()));
        Self { category, reason, home, name: known.name.clone(), person: known.person.clone(), version, read }
    }
}

/// An identity number of eighteen digits.
pub(super) fn standard(number: &str) -> Result<String, Fault> {
    let number = ResidentId::parse(number);
    let number =
        number.map_err(|refusal| Fault::new(BAD_REQUEST, refusal.message).at_pointer("/id_number").expected(refusal.expected))?;
    Ok(number.as_str().to_owned())
}

/// The foremost category that holds on the day, and where.
fn judge(facts: &[Fact], day: Date) -> (Option<(&'static str, &str)>, Option<&'static str>) {
    let date = clock::iso_date(day);
    let died = |fact: &Fact| {
        fact.dataset == "funeral-record" && fact.own && fact.body["died_on"].as_str().is_some_and(|on| on < date.as_str())
    };
    if facts.iter().any(died) {
        return (None, Some("the person died before this day"));
    }
    let held = facts.iter().filter_map(|fact| Some((category(fact, &date)?, fact.division.as_str())));
    match held.min_by_key(|(category, _)| PRIORITY.iter().position(|known| known == category)) {
        Some(found) => (Some(found), None),
        None => (None, Some("no status of assistance holds on this day")),
    }
}

fn category(fact: &Fact, date: &str) -> Option<&'static str> {
    let text = |field: &str| fact.body[field].as_str().unwrap_or_default();
    let month = [date.get(..4)?, date.get(5..7)?].concat();
    let (from, to) = match fact.dataset.as_str() {
        "assistance-case" => ("begin_month", "end_month"),
        _ => ("from_month", "to_month"),
    };
    let within = (text(from).is_empty() || text(from) <= month.as_str()) && (text(to).is_empty() || text(to) >= month.as_str());
    let category = match (fact.dataset.as_str(), text("category"), text("kind")) {
        ("assistance-case", "TK", _) if fact.own => "TK",
        ("assistance-case", "UD" | "RD", _) => "DB",
        ("assistance-case", "LI", _) => "LI",
        ("welfare-entitlement", _, "ORPHAN") if fact.own => "TK",
        ("welfare-entitlement", _, "VETERAN") if fact.own => "YF",
        _ => return None,
    };
    let holds = match fact.dataset.as_str() {
        "assistance-case" => in_benefit(&fact.body, date),
        // What has ended was given until its last month.
        _ => text("status") == "active" || text("status") == "ended" && !text(to).is_empty(),
    };
    (within && holds).then_some(category)
}

/// Whether a case gave benefit on a day. Few sources tell their whole history: a case in benefit now was so since it was
/// applied for, unless it says more; one that has ended was so until the step that ended it.
fn in_benefit(case: &Value, date: &str) -> bool {
    let benefit = |state: &str| matches!(state, "IN_BENEFIT" | "ADJUSTED");
    let over = |state: &str| matches!(state, "SUSPENDED" | "TERMINATED");
    let steps = case["history"].as_array().map(Vec::as_slice).unwrap_or_default();
    // Nobody applies and is granted in one moment: the day of application is not known, and the case may have given before.
    let undated = matches!(steps, [first, second] if first["at"] == second["at"]);
    let applied = undated || case["apply_date"].as_str().is_none_or(|on| on <= date);
    let dated = steps.iter().filter_map(|step| {
        let at = step["at"].as_str()?;
        Some((at.get(..10)?, at, step["step"].as_str()?))
    });
    let mut steps: Vec<(&str, &str, &str)> = dated.collect();
    steps.sort_by_key(|(_, at, _)| *at);
    let now = benefit(case["status"].as_str().unwrap_or_default());
    let given = match steps.iter().rev().find(|(day, ..)| *day <= date) {
        Some((.., state)) if benefit(state) => true,
        Some((.., state)) if over(state) => false,
        // The first month is stated, and was reached; or nothing is told after this day but that it gives now.
        _ if case["begin_month"].is_string() || now && steps.last().is_some_and(|(day, ..)| *day <= date) => true,
        // Or the source tells only the first step and the present one.
        _ => (now || !undated) && steps.iter().all(|(.., state)| *state == "SUBMITTED" || over(state) || now && benefit(state)),
    };
    // What does not give now gave on that day only if it ended later.
    applied && given && (now || steps.iter().any(|(day, _, state)| *day > date && over(state)))
}

fn caps(
    policy: &Policy,
    category: &str,
    home: Option<&str>,
    day: Date,
    used: &BTreeMap<String, Decimal>,
) -> BTreeMap<String, String> {
    let left = |service: &str| {
        let cap = policy.rule(category, service, home, day).ok()?.annual_cap?;
        let left = (cap - used.get(service).copied().unwrap_or_default()).max(Decimal::ZERO);
        Some((service.to_owned(), format!("{left:.2}")))
    };
    policy.services().into_iter().filter_map(left).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use time::macros::date;

    use super::*;

    fn fact(dataset: &str, own: bool, body: Value) -> Fact {
        Fact { dataset: dataset.to_owned(), own, division: "220105000000".to_owned(), body }
    }

    fn foremost(facts: &[Fact], day: Date) -> Option<&'static str> {
        judge(facts, day).0.map(|(category, _)| category)
    }

    #[test]
    fn the_day_of_admission_decides() {
        let day = date!(2017 - 07 - 03);
        let dibao = |status: &str, more: Value| {
            let mut body = json!({ "category": "RD", "status": status, "apply_date": "2017-01-05" });
            for (name, value) in more.as_object().into_iter().flatten() {
                body[name] = value.clone();
            }
            foremost(&[fact("assistance-case", false, body)], day)
        };
        assert_eq!(dibao("IN_BENEFIT", json!({})), Some("DB"));
        assert_eq!(dibao("IN_BENEFIT", json!({ "begin_month": "201708" })), None);
        assert_eq!(dibao("IN_BENEFIT", json!({ "apply_date": "2017-07-04" })), None);
        let steps = json!([{ "step": "IN_BENEFIT", "at": "2017-02-01T09:00:00+08:00" }, { "step": "TERMINATED", "at": "2017-07-04T09:00:00+08:00" }]);
        assert_eq!(dibao("TERMINATED", json!({ "history": steps })), Some("DB"));
        let steps = json!([{ "step": "IN_BENEFIT", "at": "2017-02-01T09:00:00+08:00" }, { "step": "TERMINATED", "at": "2017-07-03T09:00:00+08:00" }]);
        assert_eq!(dibao("TERMINATED", json!({ "history": steps })), None);
        assert_eq!(dibao("VERIFYING", json!({})), None);
        let told = |steps: &[(&str, &str)]| -> Value {
            steps.iter().map(|(step, day)| json!({ "step": step, "at": format!("2017-{day}T09:00:00+08:00") })).collect()
        };
        // Most sources tell the first step and the present one only.
        let ended = |day: &str| json!({ "history": told(&[("SUBMITTED", "01-05"), ("TERMINATED", day)]) });
        assert_eq!((dibao("TERMINATED", ended("07-04")), dibao("TERMINATED", ended("07-03"))), (Some("DB"), None));
        // One that tells more says that the case was not decided yet; a stated first month is the better word.
        let steps = told(&[("SUBMITTED", "01-05"), ("VERIFYING", "06-20"), ("IN_BENEFIT", "07-10")]);
        assert_eq!(dibao("IN_BENEFIT", json!({ "history": steps })), None);
        assert_eq!(dibao("IN_BENEFIT", json!({ "history": steps, "begin_month": "201707" })), Some("DB"));
        let steps = told(&[("SUBMITTED", "01-05"), ("APPROVED", "06-20")]);
        assert_eq!(dibao("IN_BENEFIT", json!({ "history": steps })), Some("DB"), "the present state is no step");
        let steps = told(&[("IN_BENEFIT", "02-01"), ("SUSPENDED", "03-01"), ("IN_BENEFIT", "04-01"), ("TERMINATED", "08-01")]);
        assert_eq!(dibao("TERMINATED", json!({ "history": steps })), Some("DB"), "it had gone on");
        let changed = "2017-07-10T09:00:00+08:00";
        let steps = json!([{ "step": "SUBMITTED", "at": changed }, { "step": "IN_BENEFIT", "at": changed }]);
        assert_eq!(dibao("IN_BENEFIT", json!({ "apply_date": "2017-07-10", "history": steps })), Some("DB"));
    }

    #[test]
    fn the_foremost_category_of_a_living_person() {
        let day = date!(2017 - 07 - 03);
        let benefit = |category: &str| json!({ "category": category, "status": "IN_BENEFIT", "apply_date": "2016-01-05" });
        let mut facts = vec![
            fact("welfare-entitlement", true, json!({ "kind": "VETERAN", "status": "active" })),
            fact("assistance-case", false, benefit("UD")),
        ];
        assert_eq!(foremost(&facts, day), Some("DB"));
        // Tekun support is a person's, not the household's.
        facts.push(fact("assistance-case", false, benefit("TK")));
        assert_eq!(foremost(&facts, day), Some("DB"));
        facts.push(fact("assistance-case", true, benefit("TK")));
        assert_eq!(foremost(&facts, day), Some("TK"));
        facts.push(fact("funeral-record", true, json!({ "died_on": "2017-07-03" })));
        assert_eq!(foremost(&facts, day), Some("TK"));
        facts.push(fact("funeral-record", true, json!({ "died_on": "2017-07-02" })));
        assert_eq!(judge(&facts, day), (None, Some("the person died before this day")));
        assert_eq!(foremost(&[], day), None);
        let orphan = |to: &str| fact("welfare-entitlement", true, json!({ "kind": "ORPHAN", "status": "ended", "to_month": to }));
        assert_eq!((foremost(&[orphan("201707")], day), foremost(&[orphan("201706")], day)), (Some("TK"), None));
    }
}
