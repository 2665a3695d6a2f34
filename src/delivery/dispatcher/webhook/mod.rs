//! The webhook target: signed POST requests with CloudEvents to a partner.
//!
//! Order is preserved per partition key. Requests for different keys run concurrently, except that a person merge or split is
//! sent alone. Responses map to outcomes as follows:
//!
//! | response | outcome |
//! |---|---|
//! | complete 2xx | delivered |
//! | 2xx with a body that reports a failure | unavailable |
//! | 429, 503 | unavailable, for as long as `Retry-After` says |
//! | 408, 5xx, no connection, timeout, truncated response | unavailable |
//! | 400, 409, 412, 413, 422 to 424 | rejected: this record is parked and blocks its key |
//! | 3xx, other 4xx | unavailable: these concern the endpoint (moved, wrong key, disabled), so they must not park every key |
//!
//! After an "unavailable" outcome, the rest of the batch is not sent. After a rejection, later records with the same key are
//! not sent, to preserve order. A request with an unknown outcome is retried with the same `webhook-id`.
//!
//! With `batch = true`, each call is one request. The lane chooses its members and keeps them for retries.

use std::{
    sync::{PoisonError, RwLock},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use rustc_hash::FxHashMap;
use secrecy::{ExposeSecret, SecretString};
use sha2::{Digest, Sha256};

use super::{
    egress::{self, Client, Limits},
    mailbox::original_delivery_id,
    signing::Signer,
};
use errors::Fault;
use identity::stewardship::notify;
use model::{
    agreements::partner::Webhook as Settings,
    clock,
    event::{Attributes, Delivery, Outcome, PartitionKey, Target, cloud_event::MEDIA_TYPE},
};
use telemetry::trace;

pub mod body;
pub mod response;
mod run;

use run::BatchRun;
pub use run::{KEY_HELD, OUT_OF_TIME, key_held};

/// Media type of several events in one request.
const BATCH_MEDIA_TYPE: &str = "application/cloudevents-batch+json";
/// Largest body of a request with several events; one event alone may be larger.
const MAX_BATCH_BYTES: usize = 1 << 20;

/// Returns the `Content-Type` header of a webhook request: `media_type` followed by `; charset=utf-8`. Without the charset, a
/// Java servlet would read the body as Latin-1.
pub fn content_type(media_type: &'static str) -> HeaderValue {
    HeaderValue::from_str(&format!("{media_type}; charset=utf-8")).unwrap_or_else(|_| HeaderValue::from_static(media_type))
}

/// The delivery target for a partner that receives webhooks.
pub struct Webhook {
    client: Client,
    signer: Signer,
    headers: HeaderMap,
    attributes: RwLock<Attributes>,
    in_flight: usize,
    batch: usize,
    /// The JSON pointer to the result code in a response. `good` lists the codes that mean success.
    code: Option<String>,
    good: Vec<String>,
    /// The time budget of a batch. No further request starts once it has elapsed.
    limit: Duration,
}

impl Webhook {
    /// Creates the webhook target from a partner's settings, without connecting. Fails with all errors found in the URL,
    /// allowed networks, signing keys and CA file.
    pub fn new(settings: &Settings) -> Result<Self, Vec<Fault>> {
        let mut faults = Vec::new();
        let mut keep = |fault| faults.push(fault);
        let ca = settings.ca_file.as_ref().map(files::text_file::bytes).transpose();
        let ca = ca.map_err(|_| keep(Fault::new(egress::NO_CLIENT, "cannot read `ca_file`"))).ok().flatten();
        let limits = Limits::within(settings.timeout);
        let client = Client::new(&settings.url, &settings.allow, limits, ca.as_deref()).map_err(&mut keep).ok();
        let signer = Signer::new(settings.signing, &settings.secrets).map_err(&mut keep).ok();
        let headers =
            settings.headers.iter().filter_map(|(name, value)| fixed_header(name, value).map_err(&mut keep).ok()).collect();
        match (client, signer) {
            (Some(client), Some(signer)) if faults.is_empty() => Ok(Self {
                client,
                signer,
                headers,
                attributes: RwLock::default(),
                in_flight: settings.in_flight,
                batch: settings.batch,
                code: settings.code.clone(),
                good: settings.good.clone(),
                limit: (settings.timeout * 2).max(Duration::from_secs(30)),
            }),
            _ => Err(faults),
        }
    }

    /// Connects to the endpoint and returns whether its TLS certificate is untrusted, which would block deliveries.
    pub async fn has_untrusted_certificate(&self) -> bool {
        matches!(self.client.check_connectivity().await, Err(egress::Error::Untrusted))
    }

    /// Makes this webhook's Ed25519 keys also produce Standard Webhooks `v2a` signatures, which cover the name `endpoint` as
    /// well as the message.
    #[must_use]
    pub fn for_endpoint(mut self, endpoint: &str) -> Self {
        self.signer = self.signer.for_endpoint(endpoint);
        self
    }

    /// Sets the partner-specific URL prefix of the CloudEvents `dataschema` attribute for the events that this webhook sends
    /// from now on.
    pub fn set_attributes(&self, attributes: Attributes) {
        *self.attributes.write().unwrap_or_else(PoisonError::into_inner) = attributes;
    }

    fn serialize(&self, delivery: &Delivery) -> Vec<u8> {
        self.attributes.read().unwrap_or_else(PoisonError::into_inner).bytes(&delivery.event)
    }

    /// Signs `body` and posts it to the partner with `id` as the `webhook-id` and the trace context of the delivery `first`.
    /// Returns the outcome that the response implies. A timeout or connection failure gives `Unavailable`.
    async fn send(&self, first: &Delivery, id: &str, media_type: &'static str, body: Vec<u8>) -> Outcome {
        let timestamp = clock::now().unix_timestamp();
        let mut headers = self.signer.headers(id, timestamp, &body);
        headers.extend(self.headers.clone());
        headers.insert(CONTENT_TYPE, content_type(media_type));
        if let Some(value) = trace::Context::of(&first.event).and_then(|context| HeaderValue::from_str(context.as_str()).ok()) {
            headers.insert(trace::HEADER, value);
        }
        match self.client.post(headers, Bytes::from(body)).await {
            Ok(reply) => {
                let reports_failure = match &self.code {
                    Some(pointer) => !body::has_code(&reply.body, pointer, &self.good),
                    None => body::reports_failure(&reply.body),
                };
                response::classify_response(reply.status.as_u16(), &reply.headers, reports_failure, clock::now())
            }
            Err(error) => Outcome::Unavailable { fault: error.fault(), retry_after: None },
        }
    }

    async fn send_one(&self, delivery: &Delivery) -> Outcome {
        // Use the original id, because a resend to a registered endpoint carries the id of its second mailbox entry.
        self.send(delivery, original_delivery_id(delivery.id.as_str()), MEDIA_TYPE, self.serialize(delivery)).await
    }

    /// Sends each delivery in its own request and stores the outcomes in `run`. Deliveries with the same partition key go in
    /// order, and different keys go concurrently.
    async fn send_individually(&self, batch: &[Delivery], run: &BatchRun) {
        for part in split_at_key_changes(batch) {
            let groups = by_key(part);
            let work = groups.into_iter().map(|group| self.one_key(part, group, run));
            stream::iter(work).buffer_unordered(self.in_flight).collect::<Vec<()>>().await;
        }
    }

    async fn one_key(&self, batch: &[Delivery], group: Vec<usize>, run: &BatchRun) {
        for index in group {
            if !run.may_send(&batch[index]) {
                continue;
            }
            let outcome = self.send_one(&batch[index]).await;
            run.settle(&batch[index], outcome);
        }
    }

    /// Sends all deliveries as a JSON array in one request, and returns that request's outcome once for each delivery.
    async fn send_as_batch(&self, batch: &[Delivery]) -> Vec<Outcome> {
        let Some(first) = batch.first() else { return Vec::new() };
        let events: Vec<Vec<u8>> = batch.iter().map(|delivery| self.serialize(delivery)).collect();
        let body = [b"[".as_slice(), &events.join(&b','), b"]"].concat();
        vec![self.send(first, &batch_id(batch), BATCH_MEDIA_TYPE, body).await; batch.len()]
    }
}

#[async_trait]
impl Target for Webhook {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        if self.batch > 1 {
            return self.send_as_batch(batch).await;
        }
        let run = BatchRun::new(self.limit);
        self.send_individually(batch, &run).await;
        run.outcomes(batch)
    }

    /// Returns how many deliveries to pass to one `deliver` call: few enough for a slow partner to finish within the time
    /// budget.
    fn batch_size(&self) -> usize {
        (self.in_flight * 16).max(self.batch).min(512)
    }

    fn request_size(&self, deliveries: &[Delivery]) -> usize {
        // Each event is followed by a comma or the closing bracket.
        let mut bytes = 1;
        let fitting = deliveries.iter().take(self.batch).take_while(|delivery| {
            bytes += self.serialize(delivery).len() + 1;
            bytes <= MAX_BATCH_BYTES
        });
        fitting.count()
    }
}

/// Parses one of a partner's fixed headers. The headers that the hub sets itself are rejected.
fn fixed_header(name: &str, value: &SecretString) -> Result<(HeaderName, HeaderValue), Fault> {
    let is_free = |name: &HeaderName| {
        !["host", "transfer-encoding"].contains(&name.as_str())
            && !["content-", "webhook-"].iter().any(|own| name.as_str().starts_with(own))
    };
    let header = HeaderName::try_from(name).ok().filter(is_free).zip(HeaderValue::from_str(value.expose_secret()).ok());
    let (name, mut value) = header.ok_or_else(|| {
        Fault::new(egress::NO_CLIENT, format!("the header `{name}` cannot be sent"))
            .expected("a one-line value, and a name other than `Host`, `Content-…` or `webhook-…`")
    })?;
    value.set_sensitive(true);
    Ok((name, value))
}

/// Splits a batch into parts that are sent in sequence, with each person merge or split event in its own part. Such an event
/// affects records of any partition key, and a record that it overtook would keep the old person key (pseudonymous person ID)
/// at the partner.
fn split_at_key_changes(batch: &[Delivery]) -> Vec<&[Delivery]> {
    batch.chunk_by(|one, next| !is_key_change(one) && !is_key_change(next)).collect()
}

/// Whether the delivery announces a merge or split of persons.
pub(super) fn is_key_change(delivery: &Delivery) -> bool {
    delivery.event.dataschema == notify::SCHEMA
}

/// Groups batch indexes by partition key, in order of first appearance.
fn by_key(batch: &[Delivery]) -> Vec<Vec<usize>> {
    let mut group_by_key: FxHashMap<&PartitionKey, usize> = FxHashMap::default();
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for (index, delivery) in batch.iter().enumerate() {
        let group = *group_by_key.entry(&delivery.event.partitionkey).or_insert(groups.len());
        if group == groups.len() {
            groups.push(Vec::new());
        }
        groups[group].push(index);
    }
    groups
}

/// The `webhook-id` of a batch. The same deliveries in the same order have the same id.
pub(super) fn batch_id(deliveries: &[Delivery]) -> String {
    if let [only] = deliveries {
        return only.id.to_string();
    }
    let mut hash = Sha256::new();
    for delivery in deliveries {
        hash.update(delivery.id.as_str());
        hash.update(b"\n");
    }
    hex::encode(&hash.finalize()[..16])
}
