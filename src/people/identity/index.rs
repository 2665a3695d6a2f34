//! [`StoreIndex`]: the person index over the store.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use tokio::sync::{Mutex, OnceCell};

use super::{
    IdentityKeys, PersonIndex, PersonQuery, Resolution,
    batch::Batch,
    files::Files,
    follow::Mark,
    hot::Hot,
    household::{self, Family, FamilyRef},
    intent::Decision,
    keys::WRONG_KEY,
    link::Model,
    load,
    lore::{Lore, Statement},
    prepare, remark,
    standard::Standard,
    timings::{Part, Timings},
    turn, write,
};
use base::{envelope::PersonKey, error::Fault};
use store::{Arg, Error, Row, Store};

/// How often a batch looks again after the store could not keep it. Each loss means that somebody else moved on.
const TRIES: u32 = 20;
/// Longest pause between two tries.
const LONGEST_PAUSE: Duration = Duration::from_millis(200);
/// The purpose under which the keys are checked.
pub(super) const CHECK: &str = "check";
/// What is sealed to recognise the keys.
const KEY_CHECK: &str = "civilhub person index";

const PUT_CHECK: &str = "INSERT INTO identity_key_check (name, sealed) SELECT $1, $2 WHERE 1 = 1 ON CONFLICT DO NOTHING";

/// Something that everybody who holds a key must hear: `person_key` took the place of `other_key`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentityEvent {
    pub id: String,
    pub kind: String,
    pub person_key: PersonKey,
    pub other_key: PersonKey,
    /// The record that showed it, or the decision.
    pub event_id: String,
    pub at: i64,
}

/// The oldest events that nobody has heard of yet.
pub const OUTBOX: &str =
    "SELECT id, kind, person_key, other_key, event_id, at FROM identity_event WHERE published = 0 ORDER BY at, id LIMIT $1";

impl IdentityEvent {
    /// A row of [`OUTBOX`].
    pub fn of(row: &Row) -> Self {
        Self {
            id: row.text(0),
            kind: row.text(1),
            person_key: row.text(2).into(),
            other_key: row.text(3).into(),
            event_id: row.text(4),
            at: row.int(5),
        }
    }
}

/// The index: what each record says of its person, and who that is.
pub struct StoreIndex {
    pub(super) store: Store,
    pub(super) lore: Lore,
    /// Whoever decides has it alone; so the batches of one router do not wait for one another in the store.
    pub(super) hot: Mutex<Hot>,
    /// It is being made from the store.
    pub(super) is_preparing: AtomicBool,
    /// Its size after the last decision.
    pub(super) bytes: AtomicUsize,
    pub(super) keys_checked: OnceCell<()>,
    /// Where the time goes.
    pub timings: Timings,
}

impl StoreIndex {
    /// An index over migrated tables. Does not touch the store.
    ///
    /// # Errors
    /// Rules and model do not fit one another.
    pub fn new(store: Store, keys: IdentityKeys) -> Result<Self, Fault> {
        Self::with_model(store, keys, &Model::built_in()?)
    }

    /// The same with weights that were fitted to other records.
    ///
    /// # Errors
    /// The model does not fit the rules.
    pub fn with_model(store: Store, keys: IdentityKeys, model: &Model) -> Result<Self, Fault> {
        let lore = Lore::new(keys, model)?;
        let hot = Mutex::new(Hot::new(&lore.rules));
        let (is_preparing, bytes) = Default::default();
        Ok(Self { store, lore, hot, is_preparing, bytes, keys_checked: OnceCell::new(), timings: Timings::default() })
    }

    /// Makes sure that the keys are those the index was made with; the first use of an empty index settles them.
    /// [`PersonIndex::resolve`] does it by itself before anything else.
    ///
    /// # Errors
    /// They are others: going on would find nobody and make every person a second time.
    pub async fn check_keys(&self) -> Result<(), Error> {
        let hash = self.lore.keys.number_hash(KEY_CHECK);
        if self.settled("hmac", hash.clone()).await? != hash {
            let fault = Fault::new(WRONG_KEY, "the hub's keys are not those that the person index was made with");
            return Err(Error::Unfit(Box::new(fault.hint("use the key file with which the store was made"))));
        }
        let sealed = self.settled("aes", self.lore.keys.seal(CHECK, KEY_CHECK)?).await?;
        self.lore.keys.open(CHECK, &sealed).map(|_| ())
    }

    /// The check value under `name`; `value` if there was none yet.
    async fn settled(&self, name: &str, value: String) -> Result<String, Error> {
        self.store.write(PUT_CHECK, &[Arg::from(name), Arg::Text(value)]).await?;
        let rows = self.store.read("SELECT sealed FROM identity_key_check WHERE name = $1", &[Arg::from(name)]).await?;
        Ok(rows.first().map(|row| row.text(0)).unwrap_or_default())
    }

    /// The key that counts today for a key that was given out at any time.
    ///
    /// # Errors
    /// The store failed.
    pub async fn current(&self, key: &PersonKey) -> Result<PersonKey, Error> {
        let sql = "SELECT new_key FROM person_redirect WHERE old_key = $1";
        let rows = self.store.read(sql, &[Arg::from(key.as_str())]).await?;
        Ok(rows.first().map_or_else(|| key.clone(), |row| row.text(0).into()))
    }

    /// Decides and writes; nobody else does meanwhile.
    async fn attempt(&self, asked: &[(&Standard, Arc<Statement>)], files: &Files) -> Result<Vec<Resolution>, Error> {
        let clock = self.timings.clock();
        let mut hot = self.built(&|_, _| {}).await?;
        let mut tx = self.store.begin().await?;
        let turn = turn::hold(&mut tx).await?;
        let clock = self.timings.lap(Part::Wait, clock);
        if prepare::forget_if_ahead(&self.lore, &mut hot, turn) {
            // The next try reads it, while nobody waits for this turn.
            return Err(Error::Taken("the store is behind the person index".to_owned()));
        }
        prepare::catch_up(&mut tx, &self.lore, &mut hot, turn).await?;
        let again = match files.turn == turn {
            true => None,
            false => {
                let asked: Vec<&Standard> = asked.iter().map(|(asked, _)| *asked).collect();
                Some(Files::read_again(&mut tx, &self.lore, &asked).await?)
            }
        };
        let mut batch = load::load(&mut tx, (&self.lore, &*hot), asked, again.as_ref().unwrap_or(files)).await?;
        let clock = self.timings.lap(Part::Load, clock);
        let decisions: Vec<_> = asked.iter().map(|(asked, statement)| batch.decide(asked, statement)).collect();
        let clock = self.timings.lap(Part::Decide, clock);
        if !batch.is_empty() {
            write::write(&mut tx, &mut batch, &self.lore).await?;
            let clock = self.timings.lap(Part::Write, clock);
            tx.commit().await?;
            let clock = self.timings.lap(Part::Commit, clock);
            hot.follow(&batch, &self.lore.rules, turn + 1);
            self.bytes.store(hot.bytes(), Ordering::Relaxed);
            self.timings.lap(Part::Follow, clock);
            let (merged, reviews) = (batch.merges.len(), batch.asks.len());
            if merged + reviews > 0 {
                tracing::debug!(merged, reviews, "identity: persons joined or put to review");
            }
        }
        drop(hot);
        Ok(asked.iter().zip(decisions).map(|((asked, _), decision)| resolution(&batch, asked, decision)).collect())
    }

    /// Decides among those whom references and numbers name, and keeps nothing. None, when that would make or join persons.
    async fn look_up(&self, asked: &[&Standard]) -> Result<Option<Vec<Resolution>>, Error> {
        if asked.is_empty() {
            return Ok(Some(Vec::new()));
        }
        let mut tx = self.store.begin().await?;
        let hot = prepare::of_holders(&mut tx, &self.lore, asked).await?;
        let files = Files::read_again(&mut tx, &self.lore, asked).await?;
        let asked: Vec<(&Standard, Arc<Statement>)> = asked.iter().map(|asked| (*asked, self.lore.of(asked))).collect();
        let mut batch = load::load(&mut tx, (&self.lore, &hot), &asked, &files).await?;
        let decisions: Vec<_> = asked.iter().map(|(asked, statement)| batch.decide(asked, statement)).collect();
        let are_known = batch.merges.is_empty() && decisions.iter().all(|(decision, _)| !batch.person(decision.person).is_new);
        // Nor are moves kept: each has the person whom it got.
        let answers = asked.iter().zip(decisions).map(|((asked, _), (decision, _))| resolution(&batch, asked, (decision, None)));
        Ok(are_known.then(|| answers.collect()))
    }

    async fn decide(&self, asked: &[&Standard], files: &Files) -> Result<Vec<Resolution>, Error> {
        if asked.is_empty() {
            return Ok(Vec::new());
        }
        let clock = self.timings.clock();
        let asked: Vec<(&Standard, Arc<Statement>)> = asked.iter().map(|asked| (*asked, self.lore.of(asked))).collect();
        self.timings.lap(Part::Standard, clock);
        for tried in 1..=TRIES {
            match self.attempt(&asked, files).await {
                Err(Error::Taken(_)) if tried < TRIES => {}
                result => return result,
            }
            let pause = LONGEST_PAUSE.min(Duration::from_millis(2 << tried.min(8)));
            // Two routers that met must not meet again.
            let share: f64 = rand::random_range(0.5..1.0);
            tokio::time::sleep(pause.mul_f64(share)).await;
        }
        Err(Error::Taken(format!("the batch lost {TRIES} races for its persons")))
    }
}

#[async_trait]
impl PersonIndex for StoreIndex {
    async fn resolve(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, Error> {
        let known = self.known(batch).await?;
        let rest = self.decide(&known.open(), &known.files).await?;
        Ok(known.with(rest))
    }

    async fn recall(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, Error> {
        let known = self.known(batch).await?;
        let rest = match self.look_up(&known.open()).await? {
            Some(rest) => rest,
            None => self.decide(&known.open(), &known.files).await?,
        };
        Ok(known.with(rest))
    }

    async fn households(&self, families: &[Family]) -> Result<Vec<String>, Error> {
        household::observe(&self.store, &self.lore.keys, families).await
    }

    async fn recall_households(&self, families: &[FamilyRef]) -> Result<Vec<Option<String>>, Error> {
        household::recall(&self.store, &self.lore.keys, families).await
    }

    async fn delete_families(&self, families: &[FamilyRef]) -> Result<(), Error> {
        household::delete(&self.store, &self.lore.keys, families).await
    }
}

fn resolution(batch: &Batch<'_>, asked: &Standard, (decision, record): (Decision, Option<&str>)) -> Resolution {
    let Decision { person, evidence, created, remarks } = decision;
    // A later query of the batch may have shown that the record is somebody else's.
    let person = record.and_then(|id| batch.by_reference.get(id)).map_or(person, |known| known.person);
    let remarks = remarks.into_iter().map(remark::quality).chain(remark::on_number(asked)).collect();
    Resolution { key: batch.person(person).key.clone(), record: record.map_or(Mark::NONE, Mark::of), evidence, created, remarks }
}
