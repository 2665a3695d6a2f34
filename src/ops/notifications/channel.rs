//! A configured DingTalk robot, WeCom robot or generic webhook.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use secrecy::ExposeSecret;
use serde_json::{Value, json};
use url::Url;

use crate::summary::Summary;
use crypto::sha::Mac;
use dispatcher::{
    egress::{Client, Limits},
    signing::Signer,
};
use errors::{Code, Fault};
use model::{
    agreements::{network::Network, partner::Signing},
    china::division,
    clock,
};
use settings::{BAD_CONFIG, Config, Notification, NotificationKind};

/// A robot or webhook did not accept a notification.
pub const NOT_ACCEPTED: Code = Code::new(1051);

const TITLE: &str = "民政数据共享交换平台待办提醒";
const TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_INTERVAL: Duration = Duration::from_mins(15);
/// Both chat services throttle a robot that sends more than 20 messages a minute.
const MIN_INTERVAL: Duration = Duration::from_secs(3);
/// The default for `allow`, because the addresses of chat services change. It excludes loopback and link-local addresses.
const ANY_NETWORK: [&str; 2] = ["0.0.0.0/0", "::/0"];

/// One `[notifications.<name>]` table, validated.
#[derive(Clone)]
pub struct Channel {
    pub(crate) name: String,
    /// A division code prefix, or empty for the province.
    pub(crate) division: String,
    /// The shortest time between two messages.
    pub(crate) interval: Duration,
    settings: Notification,
    allow: Vec<Network>,
    ca: Option<Vec<u8>>,
    console: String,
}

impl Channel {
    /// Returns each configured channel, or the error in its settings.
    pub fn all(config: &Config) -> Vec<Result<Self, Fault>> {
        let hub = if config.console.url.is_empty() { &config.oidc.console } else { &config.console.url };
        config.notifications.iter().map(|(name, settings)| Self::new(name, settings, hub)).collect()
    }

    fn new(name: &str, settings: &Notification, hub: &str) -> Result<Self, Fault> {
        let invalid = |key: &str, expected: &str| {
            Fault::new(BAD_CONFIG, format!("`{key}` is invalid for `notifications.{name}`")).expected(expected)
        };
        if !Url::parse(hub).is_ok_and(|url| url.has_host() && url.path() == "/" && url.password().is_none()) {
            return Err(invalid("console.url", "the hub's URL without a path, such as https://hub.example.cn"));
        }
        if !settings.division.is_empty() && division::full_name(&format!("{:0<12}", settings.division)).is_err() {
            return Err(invalid("division", "a division code such as 220100"));
        }
        let interval = settings.interval.unwrap_or(DEFAULT_INTERVAL);
        if interval < MIN_INTERVAL {
            return Err(invalid("interval", "3s or longer"));
        }
        if settings.kind == NotificationKind::WeCom && settings.secret.is_some() {
            return Err(invalid("secret", "none, because WeCom robots do not check signatures"));
        }
        let networks = if settings.allow.is_empty() { &ANY_NETWORK.map(str::to_owned)[..] } else { &settings.allow };
        let allow = networks.iter().map(|text| text.parse()).collect::<Result<_, _>>().map_err(|form| invalid("allow", form))?;
        let ca =
            settings.ca_file.as_ref().map(std::fs::read).transpose().map_err(|_| invalid("ca_file", "a readable PEM file"))?;
        let channel = Self {
            name: name.to_owned(),
            division: division::stem(&settings.division).to_owned(),
            interval,
            settings: settings.clone(),
            allow,
            ca,
            console: format!("{}/console", hub.trim_end_matches('/')),
        };
        let checked = channel.client(0).and_then(|_| channel.headers("", 0, &[]));
        checked.map_err(|error| error.in_file(format!("notifications.{name}")))?;
        Ok(channel)
    }

    /// Sends one message. `id` stays the same when a message is retried, so that a webhook can deduplicate it.
    pub(crate) async fn send(&self, id: &str, summary: &Summary) -> Result<(), Fault> {
        let (now, body) = (clock::millis(), self.body(summary).to_string());
        let headers = self.headers(id, now, body.as_bytes())?;
        let response = self.client(now)?.post(headers, body.into()).await.map_err(|error| error.fault())?;
        let rejected = |reason: String| Err(Fault::new(NOT_ACCEPTED, format!("the notification was not accepted: {reason}")));
        if !response.status.is_success() {
            return rejected(format!("HTTP {}", response.status.as_u16()));
        }
        // The robots report errors with status 200.
        match serde_json::from_slice::<Value>(&response.body).unwrap_or_default()["errcode"].as_i64() {
            _ if self.settings.kind == NotificationKind::Webhook => Ok(()),
            Some(0) => Ok(()),
            Some(code) => rejected(format!("errcode {code}")),
            None => rejected("the response has no `errcode`".to_owned()),
        }
    }

    fn body(&self, summary: &Summary) -> Value {
        let area = division::full_name(&format!("{:0<12}", self.division)).unwrap_or_else(|_| "全省".to_owned());
        let text = format!("### {TITLE}\n{area}\n\n{}", summary.markdown(&self.console));
        match self.settings.kind {
            NotificationKind::DingTalk => json!({ "msgtype": "markdown", "markdown": { "title": TITLE, "text": text } }),
            NotificationKind::WeCom => json!({ "msgtype": "markdown", "markdown": { "content": text } }),
            NotificationKind::Webhook => {
                json!({ "division": self.division, "counts": summary, "url": self.console, "text": text })
            }
        }
    }

    /// Returns the request headers. A generic webhook with a secret is signed as Standard Webhooks specifies.
    fn headers(&self, id: &str, now: i64, body: &[u8]) -> Result<HeaderMap, Fault> {
        let mut headers = match (self.settings.kind, &self.settings.secret) {
            (NotificationKind::Webhook, Some(secret)) => {
                Signer::new(Signing::HmacSha256, std::slice::from_ref(secret))?.headers(id, now / 1000, body)
            }
            _ => HeaderMap::new(),
        };
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json; charset=utf-8"));
        Ok(headers)
    }

    /// Returns a client for a request at `now`, in Unix milliseconds. DingTalk expects its signature in the URL.
    fn client(&self, now: i64) -> Result<Client, Fault> {
        let mut url = self.settings.url.expose_secret().trim().to_owned();
        if let (NotificationKind::DingTalk, Some(secret), Ok(mut signed)) =
            (self.settings.kind, &self.settings.secret, Url::parse(&url))
        {
            let secret = secret.expose_secret().trim();
            let signature = STANDARD.encode(Mac::new(secret.as_bytes()).of(format!("{now}\n{secret}").as_bytes()));
            signed.query_pairs_mut().append_pair("timestamp", &now.to_string()).append_pair("sign", &signature);
            url = signed.into();
        }
        Client::new(&url, &self.allow, Limits::within(TIMEOUT), self.ca.as_deref())
    }
}
