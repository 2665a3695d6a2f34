//! Bodies of `/v1/aid/till`: offline sales in pharmacies.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::common::{Amount, Fault, Money};

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "list": "{\"version\":\"20170703-3f2a9c1e\",\"persons\":{}}", "signature": "ed25519:c2lnbmF0dXJl",
    "public_key": "ed25519:JrQLj5P/89iXES9+vFgrIy29clF9CC/oPPsw3c5D0bs=",
}))]
pub struct TillList {
    /// JSON: who may buy, as hashes, until when, and how much; see docs/settlement.md
    pub list: String,
    /// ed25519: over the bytes of `list`
    pub signature: String,
    pub public_key: String,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = {
    "till": "1",
    "sales": [
        {
            "seq": 1, "sold_at": "2017-07-03T09:00:00+08:00", "id_number": "220171197001010053", "total": "60.00",
            "in_scope": "60.00", "aid_pay": "60.00",
        },
    ],
}))]
pub struct TillSales {
    #[schemars(extend("minItems" = 1, "maxItems" = 500))]
    pub sales: Vec<Sale>,
    /// 1 if it is not given
    #[serde(default)]
    #[schemars(with = "String", extend("pattern" = "^[A-Za-z0-9]{1,8}$"))]
    pub till: Option<String>,
    /// required if the key acts for several institutions
    #[serde(default)]
    #[schemars(with = "String")]
    pub institution: Option<String>,
}

#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "seq": 1, "sold_at": "2017-07-03T09:00:00+08:00", "id_number": "220171197001010053", "total": "60.00", "in_scope": "60.00",
    "aid_pay": "60.00",
}))]
pub struct Sale {
    /// the number that the till gave it
    #[schemars(extend("minimum" = 1, "x-int64" = true))]
    pub seq: i64,
    #[schemars(extend("format" = "date-time"))]
    pub sold_at: String,
    pub id_number: String,
    #[serde(default)]
    #[schemars(with = "String")]
    pub name: Option<String>,
    pub total: Amount,
    pub in_scope: Amount,
    /// what the pharmacy gave
    pub aid_pay: Amount,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub personal_pay: Option<Amount>,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub basic_pay: Option<Amount>,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub critical_pay: Option<Amount>,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub commercial_pay: Option<Amount>,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub hospital_discount: Option<Amount>,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub special_pay: Option<Amount>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "results": [{ "seq": 1, "state": "settled", "aid_pay": "60.00", "county_loss": "0.00", "late": false }], "missing": [],
}))]
pub struct TillAnswer {
    pub results: Vec<SaleResult>,
    /// numbers that the till has left out, from and to; of more than 600 gaps, the first 100 and the last 500
    #[schemars(extend("items" = {
        "type": "array", "items": { "type": "integer", "format": "int64", "x-int64": true }, "minItems": 2, "maxItems": 2,
    }))]
    pub missing: Vec<[i64; 2]>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "seq": 1, "state": "settled", "settle_no": "JS201707033f2a9c1e", "aid_pay": "60.00", "county_loss": "0.00", "late": false,
}))]
pub struct SaleResult {
    #[schemars(extend("x-int64" = true))]
    pub seq: Option<i64>,
    /// instead of all that follows: the sale is not taken
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Fault")]
    pub error: Option<Fault>,
    /// loss: the county bears a part; refused: the pharmacy bears it
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["settled", "loss", "refused"]))]
    pub state: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub settle_no: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Money")]
    pub aid_pay: Option<Money>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Money")]
    pub county_loss: Option<Money>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub late: Option<bool>,
}
