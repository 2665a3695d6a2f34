//! An in-process hub with routers, delivery lanes and the API, and partners that sign their requests.

use std::{collections::BTreeMap, sync::Arc};

use api::v1::keys;
use axum::http::{HeaderMap, HeaderValue};
use civilhub::roles::{Role, RunningHub};
use crypto::signature::{
    algorithm::{self, Algorithm, Sign},
    sign::Signer,
};
use ledger::actor::Actor;
use model::clock;
use runtime::Hub;
use serde_json::Value;
use settings::Config;
use tokio_util::sync::CancellationToken;

use super::{api_contract, http, tables};

/// The running parts of the hub. The test drives the business workers itself.
pub struct ApiHub {
    pub api: RunningHub,
    pub router: CancellationToken,
    lanes: RunningHub,
    keys: BTreeMap<String, (String, Box<dyn Sign>)>,
}

impl ApiHub {
    /// Each of the partners gets a key.
    pub async fn start(config: Config, partners: Vec<String>) -> (Arc<Hub>, Self) {
        let partitions = config.bus.partitions;
        tables::for_hub(&config);
        let hub = Hub::open(config, None).await.unwrap();
        let mut keys = BTreeMap::new();
        for slug in partners {
            let (secret, public) = algorithm::generate(Algorithm::Ed25519).unwrap();
            let added = keys::add(&hub.store, &slug, public.as_ref(), Actor::unrecorded("test")).await.unwrap().unwrap();
            keys.insert(slug, (added.id(), algorithm::secret(&secret).unwrap()));
        }
        let lanes = RunningHub::start(&hub, Role::Deliver).await.unwrap();
        let api = RunningHub::start(&hub, Role::Api).await.unwrap();
        let (router, shared_router) = (CancellationToken::new(), Arc::new(hub.router()));
        for partition in 0..partitions {
            tokio::spawn(Arc::clone(&shared_router).run(partition, router.clone()));
        }
        (hub, Self { api, router, lanes, keys })
    }

    /// Sends a signed request and checks it and the response against the OpenAPI document. `key` is the idempotency key of a
    /// `POST`.
    pub async fn call(&self, partner: &str, method: &'static str, path: &str, body: &str, key: &str) -> (u16, Value) {
        let url = format!("http://{}{path}", self.api.listen.unwrap()).parse().unwrap();
        let (keyid, secret) = &self.keys[partner];
        let mut headers = HeaderMap::new();
        if method == "POST" {
            headers.insert("idempotency-key", HeaderValue::from_str(key).unwrap());
        }
        let signer = Signer { key: secret.as_ref(), keyid };
        signer.sign(&url, method, body.as_bytes(), clock::now().unix_timestamp(), &mut headers).unwrap();
        let request = http::client().request(method.parse().unwrap(), url).headers(headers);
        let response = request.body(body.to_owned()).send().await.unwrap();
        let (status, value) = (response.status().as_u16(), response.json().await.unwrap());
        api_contract::check(method, path, body.as_bytes(), status, &value);
        (status, value)
    }

    pub async fn stop(self) {
        self.router.cancel();
        self.lanes.stop().await;
    }
}
