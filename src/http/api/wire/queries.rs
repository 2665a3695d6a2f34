//! Bodies of `/v1/queries` and `/v1/answers`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    common::{Money, Person},
    conversion::Prebuilt,
    events::Event,
};

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "query_no": "Q-3f2a", "delivery_id": "b7f0", "asked_at": "2017-07-03T09:00:00+08:00", "due_at": "2017-07-05T17:00:00+08:00",
    "refused": null,
}))]
pub struct OpenQuery {
    pub query_no: String,
    /// the delivery that it came in
    pub delivery_id: Option<String>,
    #[schemars(extend("format" = "date-time"))]
    pub asked_at: String,
    #[schemars(extend("format" = "date-time"))]
    pub due_at: String,
    /// why your last answer was not taken
    pub refused: Option<RefusedAnswer>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = { "code": "CH-6802", "pointer": "/answers/0/balance", "expected": "an amount like 1200.50" }))]
pub struct RefusedAnswer {
    pub code: String,
    pub pointer: String,
    pub expected: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "queries": [
        {
            "query_no": "Q-3f2a", "delivery_id": "b7f0", "asked_at": "2017-07-03T09:00:00+08:00",
            "due_at": "2017-07-05T17:00:00+08:00", "refused": null,
        },
    ],
    "next": null,
}))]
pub struct OpenQueryList {
    /// the most urgent first
    pub queries: Vec<OpenQuery>,
    /// `after` of the next page; null: this is the last
    pub next: Option<String>,
}

#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "query_no": "Q-3f2a", "subject": { "name": "王建国", "id_type": "01", "id_number": "220171197001010053" },
    "outcome": "FOUND",
    "answers": [{ "account_no": "6228650000001234567", "account_type": "1", "currency": "CNY", "balance": "1200.50" }],
}))]
pub struct Answer {
    pub query_no: String,
    pub subject: Person,
    /// MISMATCH: the number is somebody else's; PARTIAL: this is not all
    #[schemars(extend("enum" = ["FOUND", "NONE", "MISMATCH", "PARTIAL"]))]
    pub outcome: String,
    /// accounts of banks, anything else of departments
    #[serde(default)]
    #[schemars(with = "Vec<AnswerItem>", extend("maxItems" = 200))]
    pub answers: Option<Vec<AnswerItem>>,
    #[serde(default)]
    #[schemars(with = "AnswerTotals")]
    pub totals: Option<AnswerTotals>,
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub answered_at: Option<String>,
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date"))]
    pub as_of: Option<String>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub provider: Option<String>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub status: Option<String>,
    #[serde(default)]
    #[schemars(with = "Vec<String>")]
    pub kinds: Option<Vec<String>>,
}

#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct AnswerTotals {
    #[serde(default)]
    #[schemars(with = "Money")]
    pub deposit_total: Option<Money>,
    #[serde(default)]
    #[schemars(with = "Money")]
    pub wealth_total: Option<Money>,
}

#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "account_no": "6228650000001234567", "account_type": "1", "currency": "CNY", "balance": "1200.50",
}))]
pub struct Account {
    /// only the last four digits are kept
    #[serde(default)]
    #[schemars(with = "String")]
    pub account_no: Option<String>,
    /// instead of `account_no`
    #[serde(default)]
    #[schemars(with = "String")]
    pub account_tail4: Option<String>,
    /// 1 current, 2 time, 3 notice, 4 wealth product, 5 certificate, 6 treasury bonds, 7 metal, 9 other
    #[serde(default)]
    #[schemars(with = "String")]
    pub account_type: Option<String>,
    /// 0 normal, 1 frozen, 2 dormant, 3 closed, 4 lost
    #[serde(default)]
    #[schemars(with = "String")]
    pub account_status: Option<String>,
    /// CNY if it is not given
    #[serde(default)]
    #[schemars(with = "String")]
    pub currency: Option<String>,
    /// yuan with two decimals
    #[serde(default)]
    pub balance: Option<String>,
    /// yuan with two decimals
    #[serde(default)]
    pub wealth_value: Option<String>,
    #[serde(default)]
    #[schemars(with = "bool")]
    pub joint: Option<bool>,
    #[serde(default)]
    #[schemars(with = "Vec<Outflow>")]
    pub large_outflows: Option<Vec<Outflow>>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub open_branch_cnaps: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(inline)]
pub struct Outflow {
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date"))]
    pub date: Option<String>,
    pub amount: String,
}

/// A vehicle, a house, shares, an income
#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "kind": "VEHICLE", "name": "小型轿车", "number": "吉A12345", "value": "60000.00", "since": "2015-03-01",
}))]
pub struct Asset {
    /// kind of query; needed where you answer several
    #[serde(default)]
    #[schemars(with = "String")]
    pub kind: Option<String>,
    /// what it is; needed but of money
    #[serde(default)]
    #[schemars(with = "String")]
    pub name: Option<String>,
    /// only the last four characters are kept
    #[serde(default)]
    #[schemars(with = "String")]
    pub number: Option<String>,
    /// yuan with two decimals; of an income what comes in a month
    #[serde(default)]
    #[schemars(with = "String")]
    pub value: Option<String>,
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date"))]
    pub since: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "query_no": "Q-3f2a", "state": "ANSWERED" }))]
pub struct AnswerTaken {
    pub query_no: Prebuilt<String>,
    /// KNOWN: it was there before
    #[schemars(extend("enum" = ["ANSWERED", "CORRECTED", "KNOWN"]))]
    pub state: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "operator": "李明", "reason": "220171UD20170105000001", "person": { "name": "王建国", "id_number": "220171197001010053" },
}))]
pub struct Question {
    /// who asks
    #[schemars(extend("minLength" = 1, "maxLength" = 200))]
    pub operator: String,
    /// number of the case that is worked on
    #[schemars(extend("minLength" = 1, "maxLength" = 200))]
    pub reason: String,
    /// both must fit
    #[serde(default)]
    #[schemars(with = "PersonIdentity")]
    pub person: Option<PersonIdentity>,
    /// `case_no` of a case or `subject` of a record, instead of `person`
    #[serde(default)]
    #[schemars(with = "String")]
    pub number: Option<String>,
    /// its id, where several let you ask about this dataset
    #[serde(default)]
    #[schemars(with = "String")]
    pub agreement: Option<String>,
    /// where the agreement asks for one
    #[serde(default)]
    #[schemars(with = "String")]
    pub authorisation: Option<String>,
    #[serde(default)]
    #[schemars(with = "i64", extend("minimum" = 1, "maximum" = 500))]
    pub limit: Option<usize>,
    /// `next` of the answer before
    #[serde(default)]
    #[schemars(with = "String")]
    pub after: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct PersonIdentity {
    pub name: String,
    pub id_number: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "question": "qu_3f2a", "dataset": "assistance-payment", "agreement": "pay", "purpose": "payroll",
    "as_of": "2017-07-11T09:00:00+08:00",
    "records": [
        {
            "specversion": "1.0", "id": "9f2c", "source": "/systems/fund-payment", "type": "assistance-payment.upsert",
            "subject": "220171UD2017070100000001", "time": "2017-07-10T00:00:00+08:00",
            "dataschema": "https://hub.example/v1/schemas/4be1c07d52a9f3e86b1d0c7a/assistance-payment/v1",
            "datacontenttype": "application/json", "division": "220105000000", "sequence": "00000001499616000000",
            "partitionkey": "5c1e", "contenthash": "e17a", "occurrence": "07d3", "bookdate": "2017-07-10", "purpose": "payroll",
            "deliveryid": "b7f0", "subscription": "bank-jlbank",
            "data": { "record": { "payment_no": "220171UD2017070100000001", "payee_name": "王*", "amount": "480.00" } },
        },
    ],
    "next": null,
}))]
pub struct QuestionAnswer {
    /// as the ledger names it
    pub question: String,
    pub dataset: String,
    pub agreement: String,
    pub purpose: String,
    #[schemars(extend("format" = "date-time"))]
    pub as_of: String,
    pub records: Vec<Prebuilt<Event>>,
    /// `after` of the next question; null: this is all
    pub next: Option<String>,
}

#[derive(JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum AnswerItem {
    Account(Box<Account>),
    Asset(Box<Asset>),
}
