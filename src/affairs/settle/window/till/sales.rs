//! Sales of a till, taken in as a batch: one transaction, however many there are.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use super::{
    super::{Caller, Window, contract::Contract, visit::OFFLINE},
    heard::{Heard, open_beside},
    sale::Sale,
};
use crate::settle::{
    MISSING, NO_CONTRACT,
    desk::{
        self, Error, KEY_REUSED, fen,
        request::{bad, text},
        yuan,
    },
    eligibility::Snapshot,
};
use base::{clock, envelope::unlike_numbers, error::Fault};
use store::Tx;

/// Most sales of one batch.
const MOST: usize = 500;
/// Most gaps that are named.
const GAPS: i64 = 100;

/// What became of a sale.
#[derive(Debug, Clone, Default)]
struct Outcome {
    /// `settled`; `loss`, when the county bears a part; `refused`, when the till broke its limits and the pharmacy bears it.
    state: &'static str,
    reason: String,
    settle_no: String,
    /// Fen that the policy gives, and that it does not.
    aid: i64,
    loss: i64,
    late: bool,
    county: String,
    /// A row of the table of settlements.
    row: Option<Value>,
}

/// Who sends sales.
struct Till<'a> {
    caller: &'a Caller,
    name: &'a str,
    contract: &'a Contract,
}

/// Aid and deductible of persons' years, as they are in the transaction.
type Years = FxHashMap<(String, i64), (i64, i64)>;

impl Window {
    /// Takes sales in. The same sale again gets the same answer; the numbers that are missing are named.
    pub(in super::super) async fn till_sales(&self, caller: &Caller, given: &Map<String, Value>) -> Result<Value, Error> {
        let contract = self.contract_of(&caller.institution).await?;
        let contract = contract.as_ref().clone().filter(|contract| contract.pharmacy);
        let contract = contract.ok_or_else(|| Fault::new(NO_CONTRACT, "no pharmacy of this code is known"))?;
        let name = if given.contains_key("till") { text(given, "till")? } else { "1".to_owned() };
        if name.len() > 8 || !name.bytes().all(|c| c.is_ascii_alphanumeric()) {
            return Err(bad("till", "1 to 8 letters and digits").into());
        }
        let sent = given.get("sales").and_then(Value::as_array).filter(|sales| (1..=MOST).contains(&sales.len()));
        let sent = sent.ok_or_else(|| {
            Fault::new(MISSING, "the sales are missing or too many").at_pointer("/sales").expected(format!("1 to {MOST} sales"))
        })?;
        let (mut good, mut answers) = (BTreeMap::new(), Vec::new());
        for (place, sale) in sent.iter().enumerate() {
            match Sale::read(sale, &self.desk.hash) {
                Ok(sale) if good.contains_key(&sale.seq) => answers.push(json!({ "seq": sale.seq, "error": twice(place) })),
                Ok(sale) => drop(good.insert(sale.seq, sale)),
                Err(mut fault) => {
                    let field = fault.place.pointer.take().unwrap_or_default();
                    answers.push(
                        json!({ "seq": sale["seq"].as_i64(), "error": fault.at_pointer(format!("/sales/{place}{field}")) }),
                    );
                }
            }
        }
        let sales: Vec<Sale> = good.into_values().collect();
        let till = Till { caller, name: &name, contract: &contract };
        self.take_in(&till, &sales).await?;
        answers.extend(self.outcomes(&till, &sales).await?);
        Ok(json!({ "results": answers, "missing": self.gaps(&till).await? }))
    }

    async fn take_in(&self, till: &Till<'_>, sales: &[Sale]) -> Result<(), Error> {
        let asked: Vec<_> = sales.iter().map(|sale| (sale.number.clone(), sale.sold_on)).collect();
        let snapshots = self.desk.register.all(&asked).await?;
        let numbers: Vec<&str> = sales.iter().map(|sale| sale.number.as_str()).collect();
        let holders: FxHashMap<&str, _> =
            self.desk.holders(&numbers).await?.into_iter().zip(numbers).map(|(all, one)| (one, all)).collect();
        let counted = |sale: &Sale| -> Vec<_> {
            holders[sale.number.as_str()].iter().map(|holder| (holder.clone(), i64::from(sale.sold_on.year()))).collect()
        };
        let mut tx = self.desk.store.begin().await?;
        let claimed = self.claim(&mut tx, till, sales).await?;
        let fresh: Vec<(&Sale, &Snapshot)> =
            sales.iter().zip(snapshots.iter().map(AsRef::as_ref)).filter(|(sale, _)| claimed.contains(&sale.seq)).collect();
        if fresh.is_empty() {
            return Ok(());
        }
        let mut years = self.lock_years(&mut tx, fresh.iter().flat_map(|(sale, _)| counted(sale)).collect()).await?;
        let before = years.clone();
        let mut unheard = self.unheard(&mut tx, till, &fresh).await?;
        let (now, limit) = (clock::millis(), i64::from(self.desk.policy.pharmacy.must_sync_within_hours) * 3_600_000);
        let mut outcomes = Vec::new();
        for (sale, known) in fresh {
            let person = self.desk.hash.hex(&sale.number);
            let heard = unheard.entry(person.clone()).or_default();
            let mut outcome = match self.broken(till, sale, open_beside(heard, sale.sold_at, now)) {
                Some(reason) => Outcome { state: "refused", reason: reason.to_owned(), ..Outcome::default() },
                None => {
                    let had = counted(sale)
                        .iter()
                        .filter_map(|key| years.get(key))
                        .fold((0, 0), |sum, year| (sum.0 + year.0, sum.1 + year.1));
                    let year = years.entry((person.clone(), i64::from(sale.sold_on.year()))).or_default();
                    self.judge(till, (sale, known), &person, had, year)
                }
            };
            outcome.late = now - sale.sold_at > limit;
            // Where nobody knows the buyer's county, that of the pharmacy pays.
            outcome.county = known.home.get(..6).unwrap_or(&till.contract.county).to_owned();
            heard.push(Heard { sold_at: sale.sold_at, heard_at: now, given: outcome.aid + outcome.loss, is_own: true });
            outcomes.push((sale.seq, outcome));
        }
        write(&mut tx, till, &outcomes, &before, &years).await?;
        tx.commit().await?;
        Ok(())
    }

    /// Notes the numbers; those that were not there before are ours to judge. Who sends the same at the same time waits.
    async fn claim(&self, tx: &mut Tx, till: &Till<'_>, sales: &[Sale]) -> Result<BTreeSet<i64>, Error> {
        let numbers: BTreeSet<i64> = sales.iter().map(|sale| sale.seq).collect();
        let rows: Vec<Value> = sales
            .iter()
            .map(|sale| {
                let (person, day) = (self.desk.hash.hex(&sale.number), clock::iso_date(sale.sold_on));
                json!([sale.seq, sale.content, person, day, sale.sold_at, i64::from(numbers.contains(&(sale.seq - 1)))])
            })
            .collect();
        let sql = "INSERT INTO aid_sale (institution, till, seq, request_hash, person, county, state, reason, settle_no, aid, loss, late, \
                   sold_on, sold_at, at, clearing_no, after_gap) SELECT $2, $3, CAST(value ->> 0 AS BIGINT), value ->> 1, value ->> 2, $4, \
                   '', '', '', 0, 0, 0, value ->> 3, CAST(value ->> 4 AS BIGINT), $5, '', \
                   CASE WHEN CAST(value ->> 5 AS BIGINT) = 1 THEN 0 ELSE 1 - (SELECT COUNT(*) FROM aid_sale s \
                   WHERE s.institution = $2 AND s.till = $3 AND s.seq = CAST(value ->> 0 AS BIGINT) - 1) END \
                   FROM {rows} WHERE true ORDER BY 3 ON CONFLICT DO NOTHING RETURNING seq";
        let args = [
            Value::Array(rows).to_string().into(),
            till.caller.institution.as_str().into(),
            till.name.into(),
            till.contract.county.as_str().into(),
            clock::millis().into(),
        ];
        Ok(tx.read(sql, &args).await?.iter().map(|row| row.int(0)).collect())
    }

    /// In one order, so that two batches never wait for one another.
    async fn lock_years(&self, tx: &mut Tx, keys: BTreeSet<(String, i64)>) -> Result<Years, Error> {
        let rows = json!(keys).to_string();
        let sql = "INSERT INTO aid_year (person, year, service, aid, deductible) SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), 'pharmacy', 0, 0 \
                   FROM {rows} WHERE true ORDER BY 1, 2 ON CONFLICT (person, year, service) DO UPDATE SET aid = aid_year.aid \
                   RETURNING person, year, aid, deductible";
        Ok(tx.read(sql, &[rows.into()]).await?.iter().map(|row| ((row.text(0), row.int(1)), (row.int(2), row.int(3)))).collect())
    }

    /// Sales of these persons that were heard after the first of the batch was made. One that was reversed costs nothing, and may come again.
    async fn unheard(
        &self,
        tx: &mut Tx,
        till: &Till<'_>,
        fresh: &[(&Sale, &Snapshot)],
    ) -> Result<FxHashMap<String, Vec<Heard>>, Error> {
        let first = fresh.iter().map(|(sale, _)| sale.sold_at).min().unwrap_or_default();
        let persons: BTreeSet<[String; 1]> = fresh.iter().map(|(sale, _)| [self.desk.hash.hex(&sale.number)]).collect();
        let sql = "SELECT person, sold_at, at, aid + loss, till FROM aid_sale WHERE institution = $2 AND at > $3 AND state IN ('settled', 'loss') \
                   AND person IN (SELECT value ->> 0 FROM {rows}) \
                   AND COALESCE((SELECT l.status FROM settlement l WHERE l.settle_no = aid_sale.settle_no), '') <> 'REVERSED'";
        let args = [json!(persons).to_string().into(), till.caller.institution.as_str().into(), first.into()];
        let mut unheard: FxHashMap<String, Vec<Heard>> = FxHashMap::default();
        for row in tx.read(sql, &args).await? {
            let heard = Heard { sold_at: row.int(1), heard_at: row.int(2), given: row.int(3), is_own: row.str(4) == till.name };
            unheard.entry(row.text(0)).or_default().push(heard);
        }
        Ok(unheard)
    }

    /// What becomes of a sale; the person has `had` so much, and `year` is the row of the number that was shown.
    fn judge(
        &self,
        till: &Till<'_>,
        (sale, known): (&Sale, &Snapshot),
        person: &str,
        had: (i64, i64),
        year: &mut (i64, i64),
    ) -> Outcome {
        let lost = |reason: String| Outcome { state: "loss", reason, loss: sale.given, ..Outcome::default() };
        let Some(category) = known.category else { return lost("the person was not entitled on this day".to_owned()) };
        let rule = self.desk.policy.rule(category, "pharmacy", Some(&known.home), sale.sold_on);
        let mut amounts = sale.amounts.clone();
        (amounts.aid_paid_ytd, amounts.deductible_used_ytd) = (yuan(had.0), yuan(had.1));
        let (rule, computed) = match rule.and_then(|rule| rule.compute(&amounts).map(|computed| (rule, computed))) {
            Ok(found) => found,
            Err(fault) => return lost(fault.message),
        };
        let aid = fen(computed.aid_pay).min(sale.given);
        if aid == 0 {
            return lost("the cap of the year is used up".to_owned());
        }
        let deductible = fen(computed.deductible_used);
        *year = (year.0 + aid, year.1 + deductible);
        let visit = format!("{OFFLINE}{}-{}", till.name, sale.seq);
        let key = format!("{}-{visit}-1", till.caller.institution);
        let day = clock::iso_date(sale.sold_on);
        let settle_no = format!("JS{}{}", day.replace('-', ""), unlike_numbers(&Sha256::digest(&key)[..8]));
        let details = Map::from_iter([("snapshot".to_owned(), known.version.as_str().into())]);
        let body = sale.amounts.sealed(&sale.number, &rule.version, sale.sold_on, &details);
        // The patient paid what the pharmacy asked, whatever the county bears.
        let personal = fen(computed.personal_pay) + fen(computed.aid_pay) - sale.given;
        let row = json!([
            settle_no,
            key,
            sale.content,
            visit,
            person,
            i64::from(sale.sold_on.year()),
            category,
            known.home,
            known.home.get(..6),
            fen(sale.amounts.total),
            aid,
            personal,
            deductible,
            day,
            self.desk.keys.seal(body.to_string().as_bytes()),
        ]);
        let loss = sale.given - aid;
        let (state, reason) =
            if loss == 0 { ("settled", "") } else { ("loss", "the cap of the year, or the policy, gives less") };
        Outcome { state, reason: reason.to_owned(), settle_no, aid, loss, row: Some(row), ..Outcome::default() }
    }

    /// Why the till should not have made a sale: then the pharmacy bears it. `open` is what the person had got unheard beside it.
    fn broken(&self, till: &Till<'_>, sale: &Sale, open: i64) -> Option<&'static str> {
        let rules = &self.desk.policy.pharmacy;
        if !till.contract.holds(sale.sold_on) {
            Some("not under contract on this day")
        } else if self.is_too_old(sale.sold_on) {
            Some("the day of the sale is too long ago")
        } else if sale.given > fen(rules.max_per_sale) {
            Some("above the limit of one sale")
        } else if open + sale.given > fen(rules.max_unsynced_per_person) {
            Some("above the limit of a person between two synchronisations")
        } else {
            None
        }
    }

    /// What became of the sales, from the store: for those of this batch and for repeats alike.
    async fn outcomes(&self, till: &Till<'_>, sales: &[Sale]) -> Result<Vec<Value>, Error> {
        let rows: Vec<Value> = sales.iter().map(|sale| json!([sale.seq])).collect();
        let sql = "SELECT seq, request_hash, state, reason, settle_no, aid, loss, late FROM aid_sale WHERE institution = $2 AND till = $3 \
                   AND seq IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) ORDER BY seq";
        let args = [Value::Array(rows).to_string().into(), till.caller.institution.as_str().into(), till.name.into()];
        let sent: BTreeMap<i64, &Sale> = sales.iter().map(|sale| (sale.seq, sale)).collect();
        let shown = |row: &store::Row| {
            let seq = row.int(0);
            if sent.get(&seq).is_none_or(|sale| !sale.is(row.str(1), &self.desk.hash)) {
                tracing::error!(code = %KEY_REUSED, "a till used a number for another sale");
                let fault = Fault::new(KEY_REUSED, "the number was used for another sale")
                    .hint("a till that begins anew needs a name of its own: `till`");
                return json!({ "seq": seq, "error": fault });
            }
            let money = |column: usize| format!("{:.2}", yuan(row.int(column)));
            let mut line = json!({ "seq": seq, "state": row.text(2), "aid_pay": money(5), "county_loss": money(6), "late": row.int(7) != 0 });
            for (name, column) in [("reason", 3), ("settle_no", 4)] {
                if !row.text(column).is_empty() {
                    line[name] = row.text(column).into();
                }
            }
            line
        };
        Ok(self.desk.store.read(sql, &args).await?.iter().map(shown).collect())
    }

    /// Numbers that a till has left out, from and to. They lie before sales that came without the number before them.
    async fn gaps(&self, till: &Till<'_>) -> Result<Vec<[i64; 2]>, Error> {
        // As subqueries: of a till that it has not counted yet PostgreSQL expects one sale, and would go through all of them.
        let sql = "SELECT seen, seq FROM (SELECT a.seq, COALESCE((SELECT b.seq FROM aid_sale b WHERE b.institution = a.institution \
                   AND b.till = a.till AND b.seq < a.seq ORDER BY b.seq DESC LIMIT 1), 0) AS seen FROM aid_sale a \
                   WHERE a.after_gap = 1 AND a.institution = (SELECT $1) AND a.till = (SELECT $2)) AS numbers WHERE seq > seen + 1 ORDER BY seq LIMIT $3";
        let args = [till.caller.institution.as_str().into(), till.name.into(), GAPS.into()];
        Ok(self.desk.store.read(sql, &args).await?.iter().map(|row| [row.int(0) + 1, row.int(1) - 1]).collect())
    }
}

/// Settlements, years and outcomes: a statement each.
async fn write(tx: &mut Tx, till: &Till<'_>, outcomes: &[(i64, Outcome)], before: &Years, years: &Years) -> Result<(), Error> {
    let rows: Vec<&Value> = outcomes.iter().filter_map(|(_, outcome)| outcome.row.as_ref()).collect();
    if !rows.is_empty() {
        let sql = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, service, division, \
                   county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, body) \
                   SELECT value ->> 0, value ->> 1, value ->> 2, $2, value ->> 3, value ->> 4, CAST(value ->> 5 AS BIGINT), value ->> 6, 'pharmacy', \
                   value ->> 7, value ->> 8, CAST(value ->> 9 AS BIGINT), CAST(value ->> 10 AS BIGINT), CAST(value ->> 11 AS BIGINT), \
                   CAST(value ->> 12 AS BIGINT), 'SETTLED', '', value ->> 13, $3, '', '', value ->> 14 FROM {rows} WHERE true";
        tx.execute(sql, &[json!(rows).to_string().into(), till.caller.institution.as_str().into(), clock::millis().into()])
            .await?;
    }
    let changed: Vec<Value> = years
        .iter()
        .filter(|(key, now)| before.get(key) != Some(now))
        .map(|((person, year), (aid, deductible))| json!([person, year, aid, deductible]))
        .collect();
    if !changed.is_empty() {
        let sql = "UPDATE aid_year SET aid = r.aid, deductible = r.deductible FROM (SELECT value ->> 0 AS p, CAST(value ->> 1 AS BIGINT) AS y, \
                   CAST(value ->> 2 AS BIGINT) AS aid, CAST(value ->> 3 AS BIGINT) AS deductible FROM {rows}) AS r \
                   WHERE aid_year.person = r.p AND aid_year.year = r.y AND aid_year.service = 'pharmacy'";
        tx.execute(sql, &[Value::Array(changed).to_string().into()]).await?;
    }
    let rows: Vec<Value> = outcomes
        .iter()
        .map(|(seq, one)| json!([seq, one.state, one.reason, one.settle_no, one.aid, one.loss, i64::from(one.late), one.county]))
        .collect();
    let sql = "UPDATE aid_sale SET state = r.state, reason = r.reason, settle_no = r.no, aid = r.aid, loss = r.loss, late = r.late, county = r.county \
               FROM (SELECT CAST(value ->> 0 AS BIGINT) AS seq, value ->> 1 AS state, value ->> 2 AS reason, value ->> 3 AS no, \
               CAST(value ->> 4 AS BIGINT) AS aid, CAST(value ->> 5 AS BIGINT) AS loss, CAST(value ->> 6 AS BIGINT) AS late, value ->> 7 AS county \
               FROM {rows}) AS r WHERE aid_sale.institution = $2 AND aid_sale.till = $3 AND aid_sale.seq = r.seq";
    tx.execute(sql, &[Value::Array(rows).to_string().into(), till.caller.institution.as_str().into(), till.name.into()]).await?;
    Ok(())
}

fn twice(place: usize) -> Fault {
    Fault::new(desk::BAD_REQUEST, "the batch has a number twice").at_pointer(format!("/sales/{place}/seq"))
}
