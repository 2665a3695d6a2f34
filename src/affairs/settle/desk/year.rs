//! What a person has had of a year. Rows are kept by identity number; who has two numbers has one cap, the sum of both rows.

use std::ops::AddAssign;

use super::{Desk, Error, Request, Settlement, Used};
use people::identity::zeros;
use store::{Arg, Tx};

/// The other numbers of whoever holds one of these; an empty one for the few whose records may give one that ends in 000.
const BESIDE: &str = "SELECT CAST(value ->> 1 AS BIGINT), b.number FROM {rows} CROSS JOIN person_identifier a CROSS JOIN person_identifier b \
     WHERE a.number_hash = value ->> 0 AND a.active = 1 AND b.person_key = a.person_key AND b.active = 1 \
     AND b.number_hash <> a.number_hash \
     UNION ALL SELECT CAST(value ->> 1 AS BIGINT), '' FROM {rows} CROSS JOIN person_identifier a CROSS JOIN person_uncut u \
     WHERE a.number_hash = value ->> 0 AND a.active = 1 AND u.person_key = a.person_key";
/// The numbers of a person, or of whom that person was merged into.
const HELD: &str = "SELECT number FROM person_identifier WHERE active = 1 \
     AND person_key = COALESCE((SELECT new_key FROM person_redirect WHERE old_key = $1), $1)";

impl AddAssign for Used {
    fn add_assign(&mut self, more: Self) {
        *self = Self { aid: self.aid + more.aid, deductible: self.deductible + more.deductible };
    }
}

impl Desk {
    /// For each number the names of all rows of its person, in the order in which they are locked.
    pub(in crate::settle) async fn holders(&self, numbers: &[&str]) -> Result<Vec<Vec<String>>, Error> {
        let identity = &self.register.identity;
        let asked = Arg::rows(numbers.iter().map(|number| identity.number_hash(number)).zip(0_i64..));
        let mut holders: Vec<Vec<String>> = numbers.iter().map(|number| vec![self.hash.hex(number)]).collect();
        let mut places = Vec::new();
        for row in self.store.read(BESIDE, &[asked]).await? {
            let place = usize::try_from(row.int(0)).unwrap_or_default();
            if row.str(1).is_empty() {
                places.push(place);
            } else {
                holders[place].push(self.hash.hex(&identity.number(row.str(1)).ok_or_else(store::sealed::shut)?));
            }
        }
        let held: Vec<&str> = places.iter().map(|place| numbers[*place]).collect();
        for (at, second) in Box::pin(zeros::seconds(&self.store, identity, &held)).await? {
            holders[places[at]].push(self.hash.hex(&second));
        }
        for names in &mut holders {
            names.sort();
        }
        Ok(holders)
    }

    /// The keys of the rows that count against a request.
    pub(super) async fn years(&self, request: &Request) -> Result<Vec<[Arg; 3]>, Error> {
        let key = |holder: String| [holder.into(), request.year().into(), request.service.as_str().into()];
        let names = match Box::pin(self.holders_by_key(request)).await? {
            Some(names) => names,
            None => self.holders(&[&request.person]).await?.concat(),
        };
        Ok(names.into_iter().map(key).collect())
    }

    /// A number that ends in 000 no longer finds who has got another since the admission. Her rows count, if its row counts for her.
    async fn holders_by_key(&self, request: &Request) -> Result<Option<Vec<String>>, Error> {
        if request.person_key.is_empty() || !request.person.ends_with("000") {
            return Ok(None);
        }
        let own = request.person_hash(&self.hash);
        for row in self.store.read(HELD, &[request.person_key.as_str().into()]).await? {
            let held = self.register.identity.number(row.str(0)).ok_or_else(store::sealed::shut)?;
            let names = self.holders(&[&held]).await?.concat();
            if names.contains(&own) {
                return Ok(Some(names));
            }
        }
        Ok(None)
    }

    /// What the person has had of the year, without a lock.
    pub(super) async fn used(&self, request: &Request) -> Result<Used, Error> {
        let sql = "SELECT aid, deductible FROM aid_year WHERE person = $1 AND year = $2 AND service = $3";
        let mut used = Used::default();
        for year in self.years(request).await? {
            for row in self.store.read(sql, &year).await? {
                used += Used { aid: row.int(0), deductible: row.int(1) };
            }
        }
        Ok(used)
    }

    /// The same without the settlement that the visit has, which a new one would replace; and that one, if it is of this very request.
    pub(super) async fn used_beside(&self, request: &Request) -> Result<(Used, Option<Settlement>), Error> {
        let sql = format!(
            "SELECT aid, deductible, request_hash, person, year, service, {} FROM settlement WHERE institution = $1 AND visit_no = $2 \
             AND reverses = '' AND status IN ('SETTLED', 'RECONCILED', 'CLEARED')",
            Settlement::COLUMNS
        );
        let rows = self.store.read(&sql, &[request.institution.as_str().into(), request.visit_no.as_str().into()]).await?;
        let (mut used, person) = (self.used(request).await?, request.person_hash(&self.hash));
        let own = rows.iter().find(|row| row.str(3) == person && row.int(4) == request.year() && row.str(5) == request.service);
        let Some(own) = own else { return Ok((used, None)) };
        used += Used { aid: -own.int(0), deductible: -own.int(1) };
        let is_same = |paid: &Settlement| paid.idem_key == request.idem_key() && own.str(2) == request.content(&self.hash);
        Ok((used, Some(Settlement::read(own, 6)).filter(is_same)))
    }
}

/// A row that is made or touched is locked until the end of the transaction.
pub(super) async fn lock(tx: &mut Tx, key: &[Arg; 3]) -> Result<Used, Error> {
    let sql = "INSERT INTO aid_year (person, year, service, aid, deductible) VALUES ($1, $2, $3, 0, 0) \
               ON CONFLICT (person, year, service) DO UPDATE SET aid = aid_year.aid RETURNING aid, deductible";
    let rows = tx.read(sql, key).await?;
    Ok(rows.first().map(|row| Used { aid: row.int(0), deductible: row.int(1) }).unwrap_or_default())
}

/// Adds to what was used; both may be negative.
pub(super) async fn add(tx: &mut Tx, key: &[Arg; 3], aid: i64, deductible: i64) -> Result<(), Error> {
    let [person, year, service] = key.clone();
    let sql = "UPDATE aid_year SET aid = aid + $4, deductible = deductible + $5 WHERE person = $1 AND year = $2 AND service = $3";
    tx.execute(sql, &[person, year, service, aid.into(), deductible.into()]).await?;
    Ok(())
}
