//! The public notice feed of `/v1/disclosures`.

use schemars::JsonSchema;
use serde::Serialize;

use super::common::Money;

/// A feed of public notices in JSON Feed 1.1 format.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "version": "https://jsonfeed.org/version/1.1", "title": "吉林省民政救助公开公示", "language": "zh-CN",
    "items": [
        {
            "id": "3f2a9c", "title": "吉林省长春市示范社区审核公示", "date_published": "2017-07-03T00:00:00+08:00",
            "content_text": "王建国，保障2人，人均月收入300.00元，月保障金额480.00元",
            "_notice": {
                "id": "3f2a9c", "kind": "REVIEW", "division": "220171001001", "title": "吉林省长春市示范社区审核公示",
                "from": "2017-07-03", "to": "2017-07-09", "hotline": "0431-12349",
                "items": [
                    { "head_name": "王建国", "covered_count": 2, "per_capita_income": "300.00", "amount_month": "480.00" },
                ],
            },
        },
    ],
}))]
pub struct Feed {
    pub version: String,
    pub title: String,
    pub language: String,
    pub items: Vec<FeedItem>,
    /// The URL of the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub next_url: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "3f2a9c", "title": "吉林省长春市示范社区审核公示", "date_published": "2017-07-03T00:00:00+08:00",
    "content_text": "王建国，保障2人，人均月收入300.00元，月保障金额480.00元",
    "_notice": {
        "id": "3f2a9c", "kind": "REVIEW", "division": "220171001001", "title": "吉林省长春市示范社区审核公示",
        "from": "2017-07-03", "to": "2017-07-09", "hotline": "0431-12349",
        "items": [{ "head_name": "王建国", "covered_count": 2, "per_capita_income": "300.00", "amount_month": "480.00" }],
    },
}))]
pub struct FeedItem {
    pub id: String,
    pub title: String,
    #[schemars(extend("format" = "date-time"))]
    pub date_published: String,
    pub content_text: String,
    #[serde(rename = "_notice")]
    pub notice: Notice,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "3f2a9c", "kind": "REVIEW", "division": "220171001001", "title": "吉林省长春市示范社区审核公示", "from": "2017-07-03",
    "to": "2017-07-09", "hotline": "0431-12349",
    "items": [{ "head_name": "王建国", "covered_count": 2, "per_capita_income": "300.00", "amount_month": "480.00" }],
}))]
pub struct Notice {
    pub id: String,
    #[schemars(extend("enum" = ["POLICY", "LIST", "REVIEW", "APPROVAL", "CHANGE", "VILLAGE_AFFAIRS", "PURCHASE", "DONATION"]))]
    pub kind: String,
    pub division: String,
    pub title: String,
    #[schemars(extend("format" = "date"))]
    pub from: String,
    /// The last day on which the notice is displayed. Null if it has no end date.
    #[schemars(extend("format" = "date"))]
    pub to: Option<String>,
    pub hotline: Option<String>,
    pub items: Vec<NoticeItem>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "head_name": "王建国", "covered_count": 2, "per_capita_income": "300.00", "amount_month": "480.00",
}))]
pub struct NoticeItem {
    pub head_name: String,
    pub covered_count: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Money")]
    pub per_capita_income: Option<Money>,
    pub amount_month: Money,
}
