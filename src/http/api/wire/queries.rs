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
    /// The ID of the delivery in which the query was sent to you.
    pub delivery_id: Option<String>,
    #[schemars(extend("format" = "date-time"))]
    pub asked_at: String,
    #[schemars(extend("format" = "date-time"))]
    pub due_at: String,
    /// The reason why your last answer to this query was rejected, if it was.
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
    /// The queries that await your answer, most urgent first.
    pub queries: Vec<OpenQuery>,
    /// The pagination cursor. Pass it as `after` to get the next page. Null on the last page.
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
    /// `FOUND`: `answers` lists what you found. `NONE`: you found nothing. `MISMATCH`: the ID number belongs to someone else.
    /// `PARTIAL`: the answer is incomplete.
    #[schemars(extend("enum" = ["FOUND", "NONE", "MISMATCH", "PARTIAL"]))]
    pub outcome: String,
    /// The items found. Banks send `Account` items. Other providers send `Asset` items.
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
    /// The account number. The hub stores only the last four digits.
    #[serde(default)]
    #[schemars(with = "String")]
    pub account_no: Option<String>,
    /// The last four digits of the account number, as an alternative to `account_no`.
    #[serde(default)]
    #[schemars(with = "String")]
    pub account_tail4: Option<String>,
    /// The account type: 1 current account, 2 time deposit, 3 notice deposit, 4 wealth management product, 5 certificate, 6
    /// treasury bonds, 7 precious metal, 9 other.
    #[serde(default)]
    #[schemars(with = "String")]
    pub account_type: Option<String>,
    /// 0 normal, 1 frozen, 2 dormant, 3 closed, 4 lost
    #[serde(default)]
    #[schemars(with = "String")]
    pub account_status: Option<String>,
    /// The currency code. Defaults to `CNY`.
    #[serde(default)]
    #[schemars(with = "String")]
    pub currency: Option<String>,
    /// The account balance with two decimal places, in the account's `currency` (yuan by default).
    #[serde(default)]
    pub balance: Option<String>,
    /// The value of wealth management products with two decimal places, in the account's `currency` (yuan by default).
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

/// An asset or income other than a bank account, such as a vehicle, a house or shares.
#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "kind": "VEHICLE", "name": "小型轿车", "number": "吉A12345", "value": "60000.00", "since": "2015-03-01",
}))]
pub struct Asset {
    /// The query kind that this item answers, such as `VEHICLE`. Required if you answer more than one kind.
    #[serde(default)]
    #[schemars(with = "String")]
    pub kind: Option<String>,
    /// A description of the asset. Required for vehicles, houses and businesses.
    #[serde(default)]
    #[schemars(with = "String")]
    pub name: Option<String>,
    /// The asset's identifying number, such as a licence plate. The hub stores only the last four characters.
    #[serde(default)]
    #[schemars(with = "String")]
    pub number: Option<String>,
    /// The value in yuan, with two decimal places. For an income, the monthly amount.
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
    /// The result of submitting the answer. `KNOWN` means that the hub had already received it.
    #[schemars(extend("enum" = ["ANSWERED", "CORRECTED", "KNOWN"]))]
    pub state: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "operator": "李明", "reason": "220171UD20170105000001", "person": { "name": "王建国", "id_number": "220171197001010053" },
}))]
pub struct Question {
    /// The staff member who performs the lookup.
    #[schemars(extend("minLength" = 1, "maxLength" = 200))]
    pub operator: String,
    /// The number of the case for which the lookup is needed.
    #[schemars(extend("minLength" = 1, "maxLength" = 200))]
    pub reason: String,
    /// The person to look up. Both the name and the ID number must match.
    #[serde(default)]
    #[schemars(with = "PersonIdentity")]
    pub person: Option<PersonIdentity>,
    /// The `case_no` of a case or the `subject` of a record to look up, as an alternative to `person`.
    #[serde(default)]
    #[schemars(with = "String")]
    pub number: Option<String>,
    /// The ID of the agreement to use, if several of your agreements allow lookups in this dataset.
    #[serde(default)]
    #[schemars(with = "String")]
    pub agreement: Option<String>,
    /// The number of the authorisation that the person signed, if the agreement requires one.
    #[serde(default)]
    #[schemars(with = "String")]
    pub authorisation: Option<String>,
    #[serde(default)]
    #[schemars(with = "i64", extend("minimum" = 1, "maximum" = 500))]
    pub limit: Option<usize>,
    /// The pagination cursor: the `next` value of the previous response.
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
    /// The ID under which this lookup is recorded in the audit log.
    pub question: String,
    pub dataset: String,
    pub agreement: String,
    pub purpose: String,
    #[schemars(extend("format" = "date-time"))]
    pub as_of: String,
    pub records: Vec<Prebuilt<Event>>,
    /// The pagination cursor. Repeat the lookup with this value as `after` to get the next page. Null on the last page.
    pub next: Option<String>,
}

#[derive(JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum AnswerItem {
    Account(Box<Account>),
    Asset(Box<Asset>),
}
