//! Accepts providers' answers to asset verification queries. An answer must parse completely ([`parse`]), match a query and
//! concern the requested person.
//!
//! After a rejected answer, the query stays open until its deadline and the provider is notified ([`refusal`]). A provider
//! may correct an answer: the newest counts, the previous answer is kept, and the next report mentions the correction.

mod classify;
mod consistency;
mod fields;
pub mod item;
mod parse;
pub mod refusal;
mod status;
pub(super) mod stored;
mod write;

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    BAD_ANSWER, Subject,
    storage::{MAX_ATTEMPTS, VerificationStore},
};
use db::Error;
use errors::Fault;
use model::clock;
use write::{PendingWrites, RejectedAnswer};

/// A bank account in a provider's answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The last four digits of the account number. The rest is never stored.
    #[serde(default, alias = "account_no")]
    pub account_tail4: String,
    /// One byte of the hash of the full number, if it was sent. It distinguishes deposit numbers, which often all end in
    /// `0001`.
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
    /// Returns the balance and the wealth product value, where present.
    pub fn amounts(&self) -> impl Iterator<Item = Decimal> {
        self.balance.iter().chain(&self.wealth_value).filter_map(|text| text.parse().ok())
    }

    /// Returns a copy of the account without the hash of its full number, as it would be stored if the bank had sent only the
    /// last digits.
    fn without_fingerprints(&self) -> Self {
        Self { number_mark: None, ..self.clone() }
    }
}

fn yuan() -> String {
    "CNY".to_owned()
}

/// Upper bound in yuan for one unit of any currency. The highest, the Kuwaiti dinar, is about 23.
const MAX_EXCHANGE_RATE: u32 = 30;

/// Returns an upper bound in yuan for a foreign amount at any exchange rate. Returns `None` for precious metals, whose codes
/// start with X, and for codes that are not three characters long.
pub(super) fn max_value_in_yuan(currency: &str, amount: Decimal) -> Option<Decimal> {
    (currency.len() == 3 && !currency.starts_with('X')).then(|| amount * Decimal::from(MAX_EXCHANGE_RATE))
}

/// A provider's answer in its stored form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    pub query_no: String,
    pub subject: Subject,
    /// FOUND, NONE, MISMATCH or PARTIAL.
    pub outcome: String,
    #[serde(default)]
    pub answers: Vec<Account>,
    /// Entries other than bank accounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub items: Vec<item::AssetItem>,
    /// When the provider answered, in Unix milliseconds. If the provider gave no time, the time of the previous answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered_at: Option<i64>,
}

impl Answer {
    /// Returns whether two answers have the same content, ignoring time, query number and order.
    pub fn agrees(&self, other: &Self) -> bool {
        let (one, another) = (self.without_fingerprints(), other.without_fingerprints());
        // Answers stored in format 1 have only the last digits of numbers.
        let (one, another) = if one == *self || another == *other { (&one, &another) } else { (self, other) };
        one.outcome == another.outcome && has_same(&one.answers, &another.answers) && has_same(&one.items, &another.items)
    }

    fn without_fingerprints(&self) -> Self {
        let items = self.items.iter().map(|item| item::AssetItem { number_mark: None, ..item.clone() }).collect();
        Self { answers: self.answers.iter().map(Account::without_fingerprints).collect(), items, ..self.clone() }
    }
}

fn has_same<T: PartialEq>(one: &[T], other: &[T]) -> bool {
    let count = |list: &[T], entry: &T| list.iter().filter(|listed| **listed == *entry).count();
    one.len() == other.len() && one.iter().all(|entry| count(one, entry) == count(other, entry))
}

/// The result of submitting an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnswerOutcome {
    /// The first answer to the query. The request's report must be created or reissued.
    New { request_no: String },
    /// The answer replaced the provider's earlier answer.
    Corrected { request_no: String },
    /// A duplicate of the stored answer.
    Duplicate,
    /// The answer was rejected. The rejection is logged in the ledger and reported to the provider.
    Refused(Fault),
}

/// Validates and stores a provider's answer to one asset query, and returns whether it was new, a correction, a duplicate or
/// rejected. The provider waits for this result, so a rejection needs no separate notification.
pub async fn accept_answer(verifications: &VerificationStore, provider: &str, value: &Value) -> Result<AnswerOutcome, Error> {
    let outcomes = accept_with_retry(verifications, provider, std::slice::from_ref(value), clock::millis(), true).await?;
    outcomes.into_iter().next().ok_or_else(|| Error::Failed("an answer produced no outcome".to_owned()))
}

/// Validates and stores a provider's answers to asset queries in one transaction, and returns an outcome for each, in order.
/// Rejections are queued for notifying the provider.
pub async fn accept_answers(
    verifications: &VerificationStore,
    provider: &str,
    values: &[Value],
) -> Result<Vec<AnswerOutcome>, Error> {
    accept_with_retry(verifications, provider, values, 0, true).await
}

/// Like [`accept_answers`], for answers that may be older than the stored answers. An answer is stored if its query is
/// unanswered, and rejected if it differs from a stored answer.
pub async fn accept_old_answers(
    verifications: &VerificationStore,
    provider: &str,
    values: &[Value],
) -> Result<Vec<AnswerOutcome>, Error> {
    accept_with_retry(verifications, provider, values, 0, false).await
}

/// Validates and stores a provider's answers, retrying failed transactions. `notified_at` is when the provider learns of
/// rejections (Unix milliseconds), or 0 if it must be notified later. `may_correct` lets an answer replace a different stored
/// answer.
async fn accept_with_retry(
    verifications: &VerificationStore,
    provider: &str,
    values: &[Value],
    notified_at: i64,
    may_correct: bool,
) -> Result<Vec<AnswerOutcome>, Error> {
    if values.is_empty() {
        return Ok(Vec::new());
    }
    let mut attempt = 1;
    loop {
        match try_accept(verifications, provider, values, notified_at, may_correct).await {
            Err(_) if attempt < MAX_ATTEMPTS => attempt += 1,
            result => return result,
        }
    }
}

/// Stores a rejection for each response that names a different query than the one sent. `answers` pairs the sent query's number
/// with the response. That query stays open, and the provider is notified.
pub async fn record_misdirected(
    verifications: &VerificationStore,
    provider: &str,
    answers: &[(&str, &Value)],
) -> Result<(), Error> {
    tracing::error!(code = %BAD_ANSWER, "a provider's response names a different query than the one that was sent");
    let fault =
        Fault::new(BAD_ANSWER, "the answer names a different query").at_pointer("/query_no").expected("the number of the query");
    let rejected = |(number, value): &(&str, &Value)| RejectedAnswer {
        number: (*number).to_owned(),
        digest: classify::digest(verifications, value),
        fault: fault.clone(),
    };
    let work = PendingWrites { rejected: answers.iter().map(rejected).collect(), ..PendingWrites::default() };
    let mut tx = verifications.store.begin().await?;
    write::write(verifications, &mut tx, provider, work, 0).await?;
    tx.commit().await
}

async fn try_accept(
    verifications: &VerificationStore,
    provider: &str,
    values: &[Value],
    notified_at: i64,
    may_correct: bool,
) -> Result<Vec<AnswerOutcome>, Error> {
    let mut tx = verifications.store.begin().await?;
    let mut queries = classify::load_queries(verifications, &mut tx, provider, values).await?;
    let (mut outcomes, mut work) = (Vec::with_capacity(values.len()), PendingWrites::default());
    for value in values {
        let number = value["query_no"].as_str().unwrap_or_default();
        outcomes.push(match queries.get_mut(number) {
            Some(query) => classify::classify_answer(verifications, &mut work, provider, query, number, value, may_correct),
            // Report an answer to an unknown query to its sender only. Without one of our query numbers there is nothing to
            // file in the ledger.
            None => AnswerOutcome::Refused(
                Fault::new(BAD_ANSWER, "the answer matches no query to this provider")
                    .at_pointer("/query_no")
                    .expected("the number of a query to you"),
            ),
        });
    }
    if !work.is_empty() {
        write::write(verifications, &mut tx, provider, work, notified_at).await?;
        tx.commit().await?;
    }
    for fault in
        outcomes.iter().filter_map(|outcomes| if let AnswerOutcome::Refused(fault) = outcomes { Some(fault) } else { None })
    {
        // Log as an error, because a bank that answers about the wrong person may have disclosed the data to others too.
        tracing::error!(code = %fault.code, "a provider's answer was rejected");
    }
    Ok(outcomes)
}
