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
    /// A JSON document, as a string, with the hashed identities of eligible customers, their offline limits and the list's expiry
    /// time. See docs/hospitals.md.
    pub list: String,
    /// The Ed25519 signature over the bytes of `list`, with the prefix `ed25519:`.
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
    /// The identifier of the till (point-of-sale terminal). Defaults to `1`.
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
    /// The sequence number that the till assigned to the sale. Each till counts from 1 without gaps.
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
    /// The assistance amount that the pharmacy granted in this sale.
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
    /// The gaps in the till's sequence numbers, each as `[first, last]`. If there are more than 600 gaps, only the first 100 and
    /// the last 500 are listed.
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
    /// Present if the sale could not be processed. The result then has only `seq` and `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Fault")]
    pub error: Option<Fault>,
    /// `settled`: the sale was settled normally. `loss`: the county bears the part that the policy does not cover. `refused`: the
    /// pharmacy bears the cost.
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
