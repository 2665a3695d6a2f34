//! Bodies of `/v1/keys`, `/v1/endpoints` and `/v1/sandbox`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "public_key": "ed25519:JrQLj5P/89iXES9+vFgrIy29clF9CC/oPPsw3c5D0bs=" }))]
pub struct NewKey {
    /// The public key, either in PEM or in base64 with the prefix `ed25519:`, `ecdsa-p256-sha256:` or `sm2-sm3:`.
    pub public_key: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "keyid": "bank-icbc/2", "serial": 2, "public_key": "ed25519:JrQLj5P/89iXES9+vFgrIy29clF9CC/oPPsw3c5D0bs=",
    "added_at": "2017-07-03T09:00:00+08:00", "valid_to": null, "valid": true, "in_use": false,
}))]
pub struct Key {
    /// The value to use as the `keyid` parameter of a request signature: `<partner>/<serial>`.
    pub keyid: String,
    pub serial: i64,
    pub public_key: String,
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub added_at: Option<String>,
    /// When the key expires. Null if it has no expiry.
    #[schemars(extend("format" = "date-time"))]
    pub valid_to: Option<String>,
    pub valid: bool,
    /// True if the current request was signed with this key.
    pub in_use: bool,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "keys": [
        {
            "keyid": "bank-icbc/2", "serial": 2, "public_key": "ed25519:JrQLj5P/89iXES9+vFgrIy29clF9CC/oPPsw3c5D0bs=",
            "added_at": "2017-07-03T09:00:00+08:00", "valid_to": null, "valid": true, "in_use": false,
        },
    ],
    "hub_key": "ed25519:JrQLj5P/89iXES9+vFgrIy29clF9CC/oPPsw3c5D0bs=",
}))]
pub struct KeyList {
    pub keys: Vec<Key>,
    /// what the hub signs your queries and files with
    pub hub_key: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "url": "https://bank.example/events" }))]
pub struct NewEndpoint {
    #[schemars(extend("format" = "uri", "maxLength" = 2000))]
    pub url: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "ep_3f2a", "kind": "webhook", "url": "https://bank.example/events", "state": "active",
    "public_keys": ["whpk_JrQLj5P/89iXES9+vFgrIy29clF9CC/oPPsw3c5D0bs="],
}))]
pub struct Endpoint {
    pub id: String,
    #[schemars(extend("enum" = ["mailbox", "webhook", "files", "lake"]))]
    pub kind: String,
    pub url: Option<String>,
    pub state: String,
    /// The public keys for verifying the `webhook-signature` header.
    pub public_keys: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "endpoints": [
        {
            "id": "ep_3f2a", "kind": "webhook", "url": "https://bank.example/events", "state": "active",
            "public_keys": ["whpk_JrQLj5P/89iXES9+vFgrIy29clF9CC/oPPsw3c5D0bs="],
        },
    ],
}))]
pub struct EndpointList {
    pub endpoints: Vec<Endpoint>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "from": "2017-07-03T00:00:00+08:00", "to": "2017-07-04T00:00:00+08:00" }))]
pub struct Range {
    #[schemars(extend("format" = "date-time"))]
    pub from: String,
    /// The end of the time range (exclusive).
    #[schemars(extend("format" = "date-time"))]
    pub to: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "id": "rp_3f2a", "deliveries": 12, "expired": false, "more": false, "next_from": null }))]
pub struct Replay {
    pub id: String,
    /// The number of deliveries that will be sent again.
    pub deliveries: i64,
    /// True if the range includes deliveries older than seven days. These are no longer stored and are not sent again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub expired: Option<bool>,
    /// True if the range has more deliveries. To replay them, repeat the request with `next_from` as `from`.
    pub more: bool,
    /// The start of the part of the range that is still to be replayed. Null if nothing remains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub next_from: Option<Option<String>>,
}

/// An action to simulate in the sandbox. Set exactly one of `event`, `outcome`, `forward`, or `bank` together with `manner`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("minProperties" = 1, "maxProperties" = 2))]
#[schemars(extend("example" = { "outcome": "mismatch" }))]
pub struct Trigger {
    /// The dataset for which to generate an event. One of your agreements must cover it.
    #[serde(default)]
    #[schemars(with = "String")]
    pub event: Option<String>,
    #[serde(default)]
    #[schemars(with = "String", extend("enum" = [
        "found", "none", "mismatch", "stranger", "foreign", "away", "slow", "refused", "late", "junk",
    ]))]
    pub outcome: Option<String>,
    /// Advances the sandbox clock by this duration, for example `3d` or `2h`.
    #[serde(default)]
    #[schemars(with = "String")]
    pub forward: Option<String>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub bank: Option<String>,
    #[serde(default)]
    #[schemars(with = "String", extend("enum" = ["good", "down", "slow", "mistaken", "twice", "half"]))]
    pub manner: Option<String>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = { "request_no": "tr_3f2a", "queries": 17 }))]
pub struct Triggered {
    /// The ID of the generated event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub event: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub request_no: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64")]
    pub queries: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub now: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub bank: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub manner: Option<String>,
}
