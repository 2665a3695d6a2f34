//! Taking an answer: it must be understood whole ([`read`]), belong to a query and be about the person asked for.
//!
//! A refused answer leaves its query open until it is due, and the provider hears why ([`refusal`]). An answer that is there may be
//! corrected: the newest counts, the one before is kept beside it, and the next report tells of it.

mod bearing;
mod fields;
pub mod item;
mod judge;
pub(super) mod kept;
mod read;
pub mod refusal;
mod status;
mod write;

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    BAD_ANSWER, Subject,
    book::{Books, TRIES},
};
use base::{clock, error::Fault};
use store::Error;
use write::{Refused, Work};

/// One account of an answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Whatever the bank sends, only the last four digits are kept.
    #[serde(default, alias = "account_no")]
    pub account_tail4: String,
    /// A byte of the hash of the number, where that came whole: numbers of deposits often end alike, in `0001`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number_mark: Option<u8>,
    #[serde(default)]
    pub account_type: String,
    #[serde(default)]
    pub account_status: String,
    #[serde(default = "yuan")]
    pub currency: String,
    #[serde(default)]
    pub balance: Option<String>,
    #[serde(default)]
    pub wealth_value: Option<String>,
    #[serde(default)]
    pub joint: bool,
    #[serde(default)]
    pub large_outflows: Vec<Value>,
}

impl Account {
    /// Balance and value, as far as they are told.
    pub fn amounts(&self) -> impl Iterator<Item = Decimal> {
        self.balance.iter().chain(&self.wealth_value).filter_map(|text| text.parse().ok())
    }

    /// As it would be kept had the bank sent the end of its number alone.
    fn unmarked(&self) -> Self {
        Self { number_mark: None, ..self.clone() }
    }
}

fn yuan() -> String {
    "CNY".to_owned()
}

/// No unit of a currency is worth so many yuan; the dearest, the dinar of Kuwait, is at about 23.
const DEAREST: u32 = 30;

/// What other money is worth at the most, whatever the rates are. There is no such bound for metals, whose codes begin with X.
pub(super) fn at_most(currency: &str, amount: Decimal) -> Option<Decimal> {
    (currency.len() == 3 && !currency.starts_with('X')).then(|| amount * Decimal::from(DEAREST))
}

/// An answer as it is kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    pub query_no: String,
    pub subject: Subject,
    /// FOUND, NONE, MISMATCH or PARTIAL.
    pub outcome: String,
    #[serde(default)]
    pub answers: Vec<Account>,
    /// What is no account.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub items: Vec<item::Item>,
    /// When the provider gave it, in milliseconds, if it says so; else the time of the answer before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered_at: Option<i64>,
}

impl Answer {
    /// Whether both say the same, whenever, under whatever number and in whatever order.
    pub fn agrees(&self, other: &Self) -> bool {
        let (one, another) = (self.unmarked(), other.unmarked());
        // Of an answer that an earlier version took only the ends of numbers are known.
        let (one, another) = if one == *self || another == *other { (&one, &another) } else { (self, other) };
        one.outcome == another.outcome && has_same(&one.answers, &another.answers) && has_same(&one.items, &another.items)
    }

    fn unmarked(&self) -> Self {
        let items = self.items.iter().map(|item| item::Item { number_mark: None, ..item.clone() }).collect();
        Self { answers: self.answers.iter().map(Account::unmarked).collect(), items, ..self.clone() }
    }
}

fn has_same<T: PartialEq>(one: &[T], other: &[T]) -> bool {
    let count = |list: &[T], entry: &T| list.iter().filter(|listed| **listed == *entry).count();
    one.len() == other.len() && one.iter().all(|entry| count(one, entry) == count(other, entry))
}

/// What became of an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Taken {
    /// New: the report of this request is to be made, or made again.
    New { request_no: String },
    /// It took the place of what the provider had said before.
    Corrected { request_no: String },
    /// The same answer is there already.
    Known,
    /// Refused; the ledger has it, and the provider is told.
    Refused(Fault),
}

/// Takes an answer of a provider that waits for what becomes of it.
pub async fn take(books: &Books, provider: &str, value: &Value) -> Result<Taken, Error> {
    let taken = take_from(books, provider, std::slice::from_ref(value), clock::millis(), true).await?;
    taken.into_iter().next().ok_or_else(|| Error::Failed("an answer was lost".to_owned()))
}

/// Takes answers of one provider in one transaction; what became of each, in their order. The provider is to be told of refusals.
pub async fn take_all(books: &Books, provider: &str, values: &[Value]) -> Result<Vec<Taken>, Error> {
    take_from(books, provider, values, 0, true).await
}

/// The same for answers that may be older than those that are there: they fill gaps and correct nothing.
pub async fn take_old(books: &Books, provider: &str, values: &[Value]) -> Result<Vec<Taken>, Error> {
    take_from(books, provider, values, 0, false).await
}

/// `told_at` is when the provider hears of refusals; 0 for later.
async fn take_from(
    books: &Books,
    provider: &str,
    values: &[Value],
    told_at: i64,
    may_correct: bool,
) -> Result<Vec<Taken>, Error> {
    if values.is_empty() {
        return Ok(Vec::new());
    }
    let mut tries = 1;
    loop {
        match try_take(books, provider, values, told_at, may_correct).await {
            Err(_) if tries < TRIES => tries += 1,
            done => return done,
        }
    }
}

/// Notes answers that came to one query and name another: the query that they came for waits, and its provider is told.
pub async fn stray(books: &Books, provider: &str, answers: &[(&str, &Value)]) -> Result<(), Error> {
    tracing::error!(code = %BAD_ANSWER, "a provider has answered another query than the one that it was asked");
    let fault =
        Fault::new(BAD_ANSWER, "the answer names another query").at_pointer("/query_no").expected("the number of the query");
    let refused = |(number, value): &(&str, &Value)| Refused {
        number: (*number).to_owned(),
        digest: judge::digest(books, value),
        fault: fault.clone(),
    };
    let work = Work { refused: answers.iter().map(refused).collect(), ..Work::default() };
    let mut tx = books.store.begin().await?;
    write::write(books, &mut tx, provider, work, 0).await?;
    tx.commit().await
}

async fn try_take(books: &Books, provider: &str, values: &[Value], told_at: i64, may_correct: bool) -> Result<Vec<Taken>, Error> {
    let mut tx = books.store.begin().await?;
    let mut queries = judge::known(books, &mut tx, provider, values).await?;
    let (mut taken, mut work) = (Vec::with_capacity(values.len()), Work::default());
    for value in values {
        let number = value["query_no"].as_str().unwrap_or_default();
        taken.push(match queries.get_mut(number) {
            Some(query) => judge::one(books, &mut work, provider, query, number, value, may_correct),
            // An answer to nothing is told to its sender; without a number of ours there is nothing to keep in the ledger.
            None => Taken::Refused(
                Fault::new(BAD_ANSWER, "the answer belongs to no query to this provider")
                    .at_pointer("/query_no")
                    .expected("the number of a query to you"),
            ),
        });
    }
    if !work.is_empty() {
        write::write(books, &mut tx, provider, work, told_at).await?;
        tx.commit().await?;
    }
    for fault in taken.iter().filter_map(|taken| if let Taken::Refused(fault) = taken { Some(fault) } else { None }) {
        // The alarm: a bank that speaks of the wrong person may have shown it to others too.
        tracing::error!(code = %fault.code, "an answer of a provider was refused");
    }
    Ok(taken)
}
