//! The partner API under `/v1`, with signed requests, idempotency keys and RFC 9457 errors.
//!
//! [`guard`] authenticates requests. [`wire`] defines the bodies, and [`openapi`] describes all operations. Most other modules implement one
//! resource each.

pub mod aid;
pub mod authorisations;
pub mod batches;
pub mod bills;
pub mod chinese;
pub mod deliveries;
pub mod disasters;
pub mod disclosures;
pub mod disputes;
pub mod endpoints;
pub mod events;
pub mod guard;
mod idempotency;
mod json_body;
pub mod keys;
mod kinds;
pub mod lookups;
pub mod matters;
pub mod meta;
pub mod openapi;
mod operations;
pub mod page;
pub mod problem;
pub mod queries;
mod reply;
pub mod requests;
pub mod sandbox;
pub mod schemas;
pub mod service_requests;
mod undelivered;

use std::{collections::BTreeMap, sync::Arc};

use axum::{Router, extract::DefaultBodyLimit, middleware};
use governor::{DefaultDirectRateLimiter, DefaultKeyedRateLimiter};

use crate::wire;
use identity::index::StoreIndex;
use json_body::{RequestBody, body, strict};
use reply::{Reply, to_wire};
use runtime::Hub;
use server::methods::{delete, get, post, put};
use settlement::{institution_api::InstitutionApi, processing::SettlementService};

type Limiter = DefaultDirectRateLimiter;

/// The state shared by all API handlers.
#[derive(Clone)]
pub struct Api {
    pub hub: Arc<Hub>,
    rates: Arc<BTreeMap<String, Limiter>>,
    nonces: guard::nonces::Nonces,
    /// Rate limiter for the institutions that share a partner's agreements.
    pub(crate) institution_rates: Arc<DefaultKeyedRateLimiter<String>>,
    /// The person index used for partner lookups.
    persons: Option<Arc<StoreIndex>>,
    /// The settlement API. It has no policy while the medical assistance policy file is invalid.
    pub(crate) settlement: InstitutionApi,
}

/// The authenticated caller: the holder and serial number of the signing key.
#[derive(Debug, Clone)]
pub struct Caller {
    pub partner: String,
    pub serial: i64,
}

impl Caller {
    /// Returns the slug of the partner whose agreements apply to this caller. For a hospital or pharmacy, whose key is
    /// registered as `<partner>:<institution>`, this is the part before the colon.
    pub fn slug(&self) -> &str {
        slug(&self.partner)
    }

    /// Returns the code of the hospital or pharmacy that holds the signing key, or `None` if the partner itself holds the key.
    pub fn institution_code(&self) -> Option<&str> {
        self.partner.split_once(':').map(|(_, institution)| institution)
    }
}

fn slug(holder: &str) -> &str {
    holder.split_once(':').map_or(holder, |(slug, _)| slug)
}

/// Builds the API through which hospitals settle medical assistance, with the high-priority database handle because callers
/// wait for its responses. If the medical assistance policy is missing or invalid, logs that settlement is disabled.
fn settlement_api(hub: &Hub) -> InstitutionApi {
    let policy = hub.policies.aid.as_ref().inspect_err(|error| {
        tracing::error!(%error, "settlement is disabled: the medical assistance policy is invalid");
    });
    let service =
        SettlementService::of_hub(hub.store.high_priority(), hub.keys.clone(), policy.ok().cloned(), &hub.config.settlement);
    if let Err(error) = service.policy()
        && hub.agreements.partners().iter().any(|partner| partner.may("settlement"))
    {
        tracing::warn!(code = %error.code, "settlement is disabled until the operator supplies a medical assistance policy");
    }
    InstitutionApi::new(service, hub.config.settlement.bill_days)
}

impl Api {
    pub(crate) fn new(hub: Arc<Hub>) -> Self {
        let partners = hub.agreements.partners().iter();
        let rates = partners.map(|partner| (partner.slug.clone(), guard::limiter(partner.requests_per_second))).collect();
        let persons = hub.policies.index(&hub.store, &hub.keys).ok().map(Arc::new);
        Self {
            settlement: settlement_api(&hub),
            persons,
            institution_rates: Arc::new(guard::institution_limiter()),
            rates: Arc::new(rates),
            nonces: guard::nonces::Nonces::new(hub.store.clone()),
            hub,
        }
    }
}

/// Returns all routes under `/v1`.
pub(crate) fn routes(api: &Api) -> Router<Api> {
    let open = Router::new()
        .route("/v1/openapi.json", get(openapi::json))
        .route("/v1/docs", get(openapi::page))
        .route("/v1/meta/errors", get(meta::errors))
        .route("/v1/files/{token}", get(bills::file))
        .route("/v1/disclosures", get(disclosures::list))
        .route("/v1/schemas/{dataset}/{version}", get(schemas::show))
        .route("/v1/schemas/{token}/{dataset}/{version}", get(schemas::show_for_partner))
        .route_layer(middleware::from_fn(guard::open));
    let signed = Router::new()
        .route("/v1/meta/services", get(meta::services))
        .route("/v1/meta/allowed", get(meta::allowed))
        .route("/v1/events", get(events::list))
        .route("/v1/events/ack", post(events::acknowledge))
        .route("/v1/deliveries", get(deliveries::list))
        .route("/v1/deliveries/{id}", get(deliveries::show))
        .route("/v1/deliveries/{id}/resend", post(deliveries::resend))
        .route("/v1/endpoints", get(endpoints::list).merge(post(endpoints::create)))
        .route("/v1/endpoints/{id}", delete(endpoints::remove))
        .route("/v1/endpoints/{id}/rotate", post(endpoints::rotate))
        .route("/v1/endpoints/{id}/replay", post(endpoints::replay))
        .route("/v1/keys", get(keys::list).merge(post(keys::create)))
        .route("/v1/keys/{serial}", delete(keys::remove))
        .route("/v1/authorisations", post(authorisations::create))
        .route("/v1/authorisations/{no}", delete(authorisations::revoke))
        .route("/v1/requests", get(requests::list).merge(post(requests::create)))
        .route("/v1/requests/{id}", get(requests::show))
        .route("/v1/requests/{id}/appeals", post(requests::appeal))
        .route("/v1/answers", post(requests::answer))
        .route("/v1/queries/open", get(queries::open))
        .route("/v1/queries/{dataset}", post(lookups::ask))
        .route("/v1/batches", get(batches::list).merge(post(batches::create)))
        .route("/v1/batches/{id}", get(batches::show))
        .route("/v1/batches/{id}/file", put(batches::upload))
        .route("/v1/bills/{date}", get(bills::show))
        .route("/v1/disasters", get(disasters::list))
        .route("/v1/disasters/{event}", get(disasters::show))
        .route("/v1/sandbox/trigger", post(sandbox::trigger))
        .route("/v1/disputes", get(disputes::list).merge(post(disputes::create)))
        .route("/v1/disputes/{id}", get(disputes::show))
        .merge(aid::routes())
        .route("/v1/matters", get(matters::list))
        .route("/v1/matters/{id}", get(matters::show))
        .route("/v1/matters/{id}/steps", post(matters::step))
        .route("/v1/service-requests", post(service_requests::create))
        .route("/v1/service-requests/{id}", get(service_requests::show))
        .route("/v1/service-requests/{id}/evaluation", post(service_requests::evaluate))
        .route_layer(middleware::from_fn_with_state(api.clone(), guard::signed))
        // The middleware enforces its own body limits, and the limit for files exceeds the framework's 2 MiB.
        .route_layer(DefaultBodyLimit::disable());
    open.merge(signed)
}

/// Formats Unix milliseconds as RFC 3339. Returns `None` if the time cannot be formatted.
fn format_time(millis: i64) -> Option<String> {
    Some(model::clock::rfc3339_of(millis)).filter(|text| !text.is_empty())
}
