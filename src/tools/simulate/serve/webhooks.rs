//! The systems that push to the hub, with the URL, secret and headers that each uses.

use crate::systems::{community_platform, disaster_report, hotline, smart_community};

/// A simulated system that posts to one of the hub's webhooks.
#[derive(Debug, Clone, Copy)]
pub struct Webhook {
    /// The system's slug.
    pub slug: &'static str,
    /// The file in the system's folder with the request bodies, one per line.
    pub file: &'static str,
    /// The last segment of the webhook's URL.
    pub path: &'static str,
    /// The prefix of the secret's name in the adapter, such as `HOTLINE` for `HOTLINE_SECRET`.
    pub secret: &'static str,
    /// The header names for signature, timestamp and delivery ID.
    pub headers: [&'static str; 3],
    /// The markers that precede the values identifying a body's entity. Bodies about one entity are sent in order.
    pub about: &'static [&'static str],
}

/// The headers most senders use.
const HEADERS: [&str; 3] = ["x-signature", "x-timestamp", "x-delivery-id"];

/// The webhook for townships' disaster reports.
pub const DISASTER_REPORT: Webhook = Webhook {
    slug: disaster_report::SLUG,
    file: disaster_report::FILE,
    path: "report",
    secret: "DISASTER_REPORT",
    headers: HEADERS,
    about: &["\"eventNo\":\"", "\"divisionCode\":\""],
};

/// All webhooks, starting with the disaster reports.
pub const WEBHOOKS: [Webhook; 7] = [
    DISASTER_REPORT,
    Webhook {
        slug: hotline::SLUG,
        file: hotline::FILE,
        path: "event",
        secret: "HOTLINE",
        headers: HEADERS,
        about: &["\"callId\":\""],
    },
    Webhook {
        slug: community_platform::SLUG,
        file: community_platform::FILE,
        path: "status",
        secret: "COMMUNITY_PLATFORM",
        headers: HEADERS,
        about: &["\"requestNo\":\""],
    },
    smart(0, "SMART_COMMUNITY_DONGZHAN", HEADERS, &["\"eventId\":\""]),
    smart(1, "SMART_COMMUNITY_JIANGUO", HEADERS, &["\"事件编号\":\""]),
    smart(2, "SMART_COMMUNITY_FENGMAN", ["x-hub-signature", "x-hub-timestamp", "x-request-id"], &["\"id\":\""]),
    smart(3, "SMART_COMMUNITY_CHUANYING", ["x-cy-sign", "x-cy-time", "x-cy-id"], &["<ID>"]),
];

const fn smart(dialect: usize, secret: &'static str, headers: [&'static str; 3], about: &'static [&'static str]) -> Webhook {
    let (file, path) = (smart_community::FILES[dialect], smart_community::DIALECTS[dialect]);
    Webhook { slug: smart_community::SLUG, file, path, secret, headers, about }
}
