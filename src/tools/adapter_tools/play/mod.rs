//! `civilhub adapter play`: a local playground page with a sample on the left, the mapping in the middle and the output on
//! the right.
//!
//! It uses the production decoders, schemas and mapping compiler, with the same limits. Only the developer on this machine
//! can use it:
//!
//! - It listens on loopback.
//! - It rejects other names in `Host` and `Origin`, to prevent DNS rebinding.
//! - It requires a token on every API call.
//! - It writes only this adapter's mapping scripts, and only when the developer presses save.

use std::{
    net::SocketAddr,
    path::{Path as FilePath, PathBuf},
    sync::Arc,
};

use axum::{
    Json, Router,
    body::Body,
    extract::{DefaultBodyLimit, State},
    http::{HeaderMap, HeaderValue, Request, StatusCode, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::net::TcpListener;

use errors::{Code, Fault};
use model::schema::SchemaRegistry;

mod engine;

/// The playground cannot listen on its address.
pub const CANNOT_LISTEN: Code = Code::new(1025);
/// The page requested something that does not exist or is not allowed.
pub const REFUSED: Code = Code::new(1026);

/// The maximum request body size, in bytes.
const MAX_BODY: usize = 1 << 20;
/// The header that carries the token.
const TOKEN: &str = "x-civilhub-play";
const PAGE: &str = include_str!("page.html");

/// The state of the playground server.
pub struct PlaygroundState {
    dir: PathBuf,
    registry: SchemaRegistry,
    token: String,
    hosts: [String; 3],
}

/// A request to run a script on a sample.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RunRequest {
    object: String,
    program: String,
    /// The sample's file name, used for `%file`.
    sample: String,
    /// The sample's contents, or `None` to use the file on disk.
    text: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SaveRequest {
    object: String,
    program: String,
}

#[derive(Serialize)]
struct FaultsResponse {
    faults: Vec<Fault>,
}

/// Listens on a loopback port. Port 0 picks any free port.
///
/// # Errors
/// Fails if the port is in use.
pub async fn listen(port: u16) -> Result<TcpListener, Fault> {
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    TcpListener::bind(address).await.map_err(|error| {
        let fault = Fault::new(CANNOT_LISTEN, format!("cannot listen on {address}: {}", error.kind()));
        fault.hint("choose another port with --port, or 0 for any free port")
    })
}

/// Returns the HTTP routes of the mapping playground for the adapter in `dir`. Requests must name a loopback host with `port`,
/// and API calls must carry `token`.
pub fn routes(dir: &FilePath, registry: SchemaRegistry, port: u16, token: &str) -> Router {
    let hosts = ["127.0.0.1", "localhost", "[::1]"].map(|name| format!("{name}:{port}"));
    let play = Arc::new(PlaygroundState { dir: dir.to_owned(), registry, token: token.to_owned(), hosts });
    Router::new()
        .route("/", get(page))
        .route("/api/state", get(state))
        .route("/api/run", post(run))
        .route("/api/save", post(save))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .layer(middleware::from_fn_with_state(Arc::clone(&play), guard))
        .with_state(play)
}

/// Middleware that responds with 403 unless the request's host and origin are those of the local playground page. Every path
/// except `/` also requires the token.
async fn guard(State(play): State<Arc<PlaygroundState>>, request: Request<Body>, next: Next) -> Response {
    let allowed =
        is_local_request(&play, request.headers()) && (request.uri().path() == "/" || has_token(&play, request.headers()));
    if !allowed {
        return (StatusCode::FORBIDDEN, "only the playground page on this machine may call this API").into_response();
    }
    let mut response = next.run(request).await;
    if response.status() == StatusCode::PAYLOAD_TOO_LARGE {
        // The rest of the body is not read, so a client that reused this connection would lose its next request.
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

fn is_local_request(play: &PlaygroundState, headers: &HeaderMap) -> bool {
    let text = |name: header::HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let host = text(header::HOST).is_some_and(|host| play.hosts.iter().any(|own| own == host));
    let origin = text(header::ORIGIN).is_none_or(|origin| play.hosts.iter().any(|own| origin == format!("http://{own}")));
    host && origin
}

fn has_token(play: &PlaygroundState, headers: &HeaderMap) -> bool {
    use subtle::ConstantTimeEq;
    headers.get(TOKEN).is_some_and(|token| bool::from(token.as_bytes().ct_eq(play.token.as_bytes())))
}

async fn page(State(play): State<Arc<PlaygroundState>>) -> Response {
    let policy = format!(
        "default-src 'none'; script-src 'nonce-{0}'; style-src 'nonce-{0}'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
        play.token
    );
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8".to_owned()),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::CACHE_CONTROL, "no-store".to_owned()),
        (header::REFERRER_POLICY, "no-referrer".to_owned()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
    ];
    (headers, PAGE.replace("{{token}}", &play.token)).into_response()
}

async fn state(State(play): State<Arc<PlaygroundState>>) -> Response {
    blocking(move || engine::state(&play.dir)).await
}

async fn run(State(play): State<Arc<PlaygroundState>>, Json(run): Json<RunRequest>) -> Response {
    blocking(move || engine::run(&play.dir, &play.registry, &run)).await
}

async fn save(State(play): State<Arc<PlaygroundState>>, Json(save): Json<SaveRequest>) -> Response {
    blocking(move || engine::save(&play.dir, &save.object, &save.program).map(|file| json!({ "saved": file }))).await
}

/// Runs `work` on the blocking thread pool, because decoders and scripts block. Responds with its JSON result, with 422 and its
/// errors, or with 500 if it panics.
async fn blocking(work: impl FnOnce() -> Result<serde_json::Value, Vec<Fault>> + Send + 'static) -> Response {
    match tokio::task::spawn_blocking(work).await {
        Ok(Ok(value)) => Json(value).into_response(),
        Ok(Err(faults)) => (StatusCode::UNPROCESSABLE_ENTITY, Json(FaultsResponse { faults })).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
