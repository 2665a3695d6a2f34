//! Tracks each person's annual aid usage. Rows are keyed by ID number. A person with two numbers has one cap, charged with
//! the sum of both rows.

use std::ops::AddAssign;

use super::{Error, Settlement, SettlementRequest, SettlementService, YearUsage};
use db::{Arg, Tx};
use identity::index::zero_numbers;

/// Selects the other ID numbers of the persons who hold the given numbers. Also yields an empty number for the few persons
/// whose records may have a number ending in 000.
const OTHER_ID_NUMBERS: &str = "SELECT CAST(value ->> 1 AS BIGINT), b.number FROM {rows} CROSS JOIN person_identifier a CROSS JOIN person_identifier b \
     WHERE a.number_hash = value ->> 0 AND a.active = 1 AND b.person_key = a.person_key AND b.active = 1 \
     AND b.number_hash <> a.number_hash \
     UNION ALL SELECT CAST(value ->> 1 AS BIGINT), '' FROM {rows} CROSS JOIN person_identifier a CROSS JOIN person_uncut u \
     WHERE a.number_hash = value ->> 0 AND a.active = 1 AND u.person_key = a.person_key";
/// Selects the ID numbers of a person, following a merge.
const ID_NUMBERS_OF_PERSON: &str = "SELECT number FROM person_identifier WHERE active = 1 \
     AND person_key = COALESCE((SELECT new_key FROM person_redirect WHERE old_key = $1), $1)";

impl AddAssign for YearUsage {
    fn add_assign(&mut self, more: Self) {
        *self = Self { aid: self.aid + more.aid, deductible: self.deductible + more.deductible };
    }
}

impl SettlementService {
    /// For each ID number, returns the hashes of all ID numbers of that person, sorted in lock order.
    pub(crate) async fn usage_row_keys(&self, numbers: &[&str]) -> Result<Vec<Vec<String>>, Error> {
        let identity = &self.register.identity;
        let hashes = Arg::rows(numbers.iter().map(|number| identity.number_hash(number)).zip(0_i64..));
        let mut holders: Vec<Vec<String>> = numbers.iter().map(|number| vec![self.hash.hex(number)]).collect();
        let mut indexes = Vec::new();
        for row in self.store.read(OTHER_ID_NUMBERS, &[hashes]).await? {
            let index = usize::try_from(row.int(0)).unwrap_or_default();
            if row.str(1).is_empty() {
                indexes.push(index);
            } else {
                holders[index].push(self.hash.hex(&identity.number(row.str(1)).ok_or_else(db::sealed::decryption_error)?));
            }
        }
        let candidates: Vec<&str> = indexes.iter().map(|index| numbers[*index]).collect();
        for (at, second) in Box::pin(zero_numbers::secondary_numbers(&self.store, identity, &candidates)).await? {
            holders[indexes[at]].push(self.hash.hex(&second));
        }
        for names in &mut holders {
            names.sort();
        }
        Ok(holders)
    }

    /// Returns the keys of all `aid_year` rows that count towards a request's cap.
    pub(super) async fn year_keys(&self, request: &SettlementRequest) -> Result<Vec<[Arg; 3]>, Error> {
        let key = |holder: String| [holder.into(), request.year().into(), request.service.as_str().into()];
        let names = match Box::pin(self.usage_row_keys_by_person(request)).await? {
            Some(names) => names,
            None => self.usage_row_keys(&[&request.person]).await?.concat(),
        };
        Ok(names.into_iter().map(key).collect())
    }

    /// Finds the usage rows by person key when the request's ID number ends in 000, because that number no longer resolves if
    /// the person has got another since admission. Returns them only if they include that number's own row.
    async fn usage_row_keys_by_person(&self, request: &SettlementRequest) -> Result<Option<Vec<String>>, Error> {
        if request.person_key.is_empty() || !request.person.ends_with("000") {
            return Ok(None);
        }
        let own = request.person_hash(&self.hash);
        for row in self.store.read(ID_NUMBERS_OF_PERSON, &[request.person_key.as_str().into()]).await? {
            let number = self.register.identity.number(row.str(0)).ok_or_else(db::sealed::decryption_error)?;
            let names = self.usage_row_keys(&[&number]).await?.concat();
            if names.contains(&own) {
                return Ok(Some(names));
            }
        }
        Ok(None)
    }

    /// Returns the person's annual usage without locking.
    pub(super) async fn used(&self, request: &SettlementRequest) -> Result<YearUsage, Error> {
        let sql = "SELECT aid, deductible FROM aid_year WHERE person = $1 AND year = $2 AND service = $3";
        let mut used = YearUsage::default();
        for year in self.year_keys(request).await? {
            for row in self.store.read(sql, &year).await? {
                used += YearUsage { aid: row.int(0), deductible: row.int(1) };
            }
        }
        Ok(used)
    }

    /// Returns the annual usage without the visit's existing settlement, which a new settlement would replace. Also returns
    /// that settlement if it was made for this same request.
    pub(super) async fn usage_excluding_visit(
        &self,
        request: &SettlementRequest,
    ) -> Result<(YearUsage, Option<Settlement>), Error> {
        let sql = format!(
            "SELECT aid, deductible, request_hash, person, year, service, {} FROM settlement WHERE institution = $1 AND visit_no = $2 \
             AND reverses = '' AND status IN ('SETTLED', 'RECONCILED', 'CLEARED')",
            Settlement::COLUMNS
        );
        let rows = self.store.read(&sql, &[request.institution.as_str().into(), request.visit_no.as_str().into()]).await?;
        let (mut used, person) = (self.used(request).await?, request.person_hash(&self.hash));
        let own = rows.iter().find(|row| row.str(3) == person && row.int(4) == request.year() && row.str(5) == request.service);
        let Some(own) = own else { return Ok((used, None)) };
        used += YearUsage { aid: -own.int(0), deductible: -own.int(1) };
        let is_same = |paid: &Settlement| paid.idem_key == request.idem_key() && own.str(2) == request.content_hash(&self.hash);
        Ok((used, Some(Settlement::read(own, 6)).filter(is_same)))
    }
}

/// Creates or touches an annual usage row, which locks it until the transaction ends, and returns its values.
pub(super) async fn lock(tx: &mut Tx, key: &[Arg; 3]) -> Result<YearUsage, Error> {
    let sql = "INSERT INTO aid_year (person, year, service, aid, deductible) VALUES ($1, $2, $3, 0, 0) \
               ON CONFLICT (person, year, service) DO UPDATE SET aid = aid_year.aid RETURNING aid, deductible";
    let rows = tx.read(sql, key).await?;
    Ok(rows.first().map(|row| YearUsage { aid: row.int(0), deductible: row.int(1) }).unwrap_or_default())
}

/// Adds aid and deductible in fen to an annual usage row. Both may be negative.
pub(super) async fn add(tx: &mut Tx, key: &[Arg; 3], aid: i64, deductible: i64) -> Result<(), Error> {
    let [person, year, service] = key.clone();
    let sql = "UPDATE aid_year SET aid = aid + $4, deductible = deductible + $5 WHERE person = $1 AND year = $2 AND service = $3";
    tx.execute(sql, &[person, year, service, aid.into(), deductible.into()]).await?;
    Ok(())
}
