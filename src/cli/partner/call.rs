//! `civilhub partner call`: sends one signed request, as a partner's client would.

use std::{path::PathBuf, process::ExitCode, time::Duration};

use axum::http::{HeaderMap, HeaderValue, header};
use secrecy::SecretString;

use super::output;
use crypto::signature::{
    algorithm,
    sign::{Signer, nonce},
};
use errors::{Code, Fault};
use model::clock;

/// The partner API could not be called.
pub const NOT_CALLED: Code = Code::new(6604);

#[derive(clap::Args)]
pub(super) struct Args {
    /// HTTP method: GET, POST, PUT or DELETE.
    method: String,
    /// URL of the endpoint, such as http://127.0.0.1:8080/v1/events
    url: url::Url,
    /// File with the private key from `partner keygen`.
    #[arg(long)]
    key: PathBuf,
    /// Key id, such as bank-icbc/1.
    #[arg(long)]
    keyid: String,
    /// Request body as text, or @FILE to read it from a file.
    #[arg(long, default_value = "")]
    body: String,
    /// Idempotency-Key for a POST. Default: a random value.
    #[arg(long)]
    idempotency_key: Option<String>,
}

pub(super) fn fault(message: impl Into<String>) -> Fault {
    Fault::new(NOT_CALLED, message)
}

pub(super) async fn run(args: Args) -> anyhow::Result<ExitCode> {
    let secret = files::text_file::read(&args.key).map_err(|error| fault(format!("the key cannot be read: {error}")))?;
    let key = algorithm::secret(&SecretString::from(secret))?;
    let body = match args.body.strip_prefix('@') {
        Some(file) => std::fs::read(file).map_err(|error| fault(format!("the body cannot be read: {error}")))?,
        None => args.body.clone().into_bytes(),
    };
    let method = args.method.to_ascii_uppercase();
    let mut headers = HeaderMap::new();
    if !body.is_empty() {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    }
    if method == "POST" {
        let idempotency_key = args.idempotency_key.unwrap_or_else(nonce);
        headers.insert(
            "idempotency-key",
            HeaderValue::from_str(&idempotency_key).map_err(|_| fault("the Idempotency-Key is not a valid header value"))?,
        );
    }
    let signer = Signer { key: key.as_ref(), keyid: &args.keyid };
    signer
        .sign(&args.url, &method, &body, clock::now().unix_timestamp(), &mut headers)
        .map_err(|error| fault(error.to_string()))?;
    send(&method, args.url, headers, body).await
}

/// Builds the HTTP client. It does not follow redirects, because a signature is valid for only one URL.
pub(super) fn http() -> Result<reqwest::Client, Fault> {
    let builder = reqwest::Client::builder().timeout(Duration::from_secs(60)).redirect(reqwest::redirect::Policy::none());
    builder.no_proxy().build().map_err(|_| fault("cannot create the HTTP client"))
}

async fn send(method: &str, url: url::Url, headers: HeaderMap, body: Vec<u8>) -> anyhow::Result<ExitCode> {
    let client = http()?;
    let method = reqwest::Method::from_bytes(method.as_bytes()).map_err(|_| fault("there is no such method"))?;
    let response = client
        .request(method, url)
        .headers(headers)
        .body(body)
        .send()
        .await
        .map_err(|_| fault("the hub cannot be reached").hint("check the URL and that the hub is running"))?;
    let status = response.status();
    let text = response.text().await.map_err(|_| fault("the response was interrupted"))?;
    eprintln!("{status}");
    let pretty =
        serde_json::from_str::<serde_json::Value>(&text).ok().and_then(|value| serde_json::to_string_pretty(&value).ok());
    output::say!("{}", pretty.unwrap_or(text));
    Ok(output::exit_code_for(!status.is_success()))
}
