//! Re-evaluates the rules about residents when time passes: for each person on their birthday, and for each open alert daily.
//!
//! Birth dates are encrypted, so a scan of all persons finds the birthdays. One scan also covers the days on which the hub was
//! not running.

use std::collections::BTreeMap;

use time::Date;

use super::{pages::Page, repository, resident::age, rule::Rule};
use db::{Error, Store};
use identity::{
    index::{IdentityKeys, birth_dates},
    repository::persons,
};
use model::clock;
use settings::keys::Keys;
use versions::repository::facts;

/// Number of persons scanned, or of records marked, between two batches of changed records.
const PAGE_SIZE: usize = 2_000;

/// This process's progress with the daily check. A process that takes over starts the day's scan again.
#[derive(Default)]
pub(super) struct DailyCheck {
    finished: Option<Date>,
    scan: Option<BirthdayScan>,
}

/// A scan for the persons who had a birthday in `(since, until]`.
struct BirthdayScan {
    since: Date,
    until: Date,
    /// The key of the last person scanned.
    after: String,
}

impl DailyCheck {
    /// Marks the records of one page of persons for evaluation. Returns false, without querying the database, once today's
    /// check is finished.
    pub async fn step(&mut self, store: &Store, keys: &Keys, rules: &[Rule]) -> Result<bool, Error> {
        let today = clock::today();
        if self.finished == Some(today) {
            return Ok(false);
        }
        let Some(scan) = &mut self.scan else {
            let stored = persons::rules_day(store).await?;
            match stored.and_then(|day| Date::from_julian_day(day.try_into().ok()?).ok()) {
                Some(since) if since == today => self.finished = Some(today),
                Some(since) => self.scan = Some(BirthdayScan { since, until: today, after: String::new() }),
                None => self.finish(store, today).await?,
            }
            return Ok(self.scan.is_some());
        };
        let page = birth_dates::page(store, &IdentityKeys::of(keys), &scan.after, PAGE_SIZE as i64).await?;
        if let Some((last, _)) = page.last() {
            let is_older = |birth: Date| age(birth, scan.since) != age(birth, scan.until);
            let older = page.iter().filter(|(_, birth)| birth.is_some_and(is_older));
            make_persons_due(store, &older.map(|(person, _)| (person, person)).collect::<Vec<_>>()).await?;
            scan.after.clone_from(last);
            return Ok(true);
        }
        let until = scan.until;
        for rule in rules.iter().filter(|rule| rule.is_about_residents()) {
            for objects in facts::objects_with_open_alerts(store, &rule.definition.id).await?.chunks(PAGE_SIZE) {
                Page { persons: Vec::new(), objects: objects.to_vec() }.make_due(store).await?;
            }
        }
        self.finish(store, until).await.map(|()| true)
    }

    async fn finish(&mut self, store: &Store, day: Date) -> Result<(), Error> {
        persons::set_rules_day(store, day.to_julian_day().into()).await?;
        *self = Self { finished: Some(day), scan: None };
        Ok(())
    }
}

/// Marks one record of each person for evaluation, which is enough to evaluate the person.
async fn make_persons_due(store: &Store, persons: &[(&String, &String)]) -> Result<(), Error> {
    if persons.is_empty() {
        return Ok(());
    }
    let named = repository::objects_naming(store, persons).await?;
    let objects: BTreeMap<String, String> = named.into_iter().map(|one| (one.person, one.object_id)).collect();
    Page { persons: Vec::new(), objects: objects.into_values().collect() }.make_due(store).await
}
