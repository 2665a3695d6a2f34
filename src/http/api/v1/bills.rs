//! `/v1/bills`: a CSV file of one day's deliveries, with its SHA-256 and SM3 digests and a download link that is valid for
//! five minutes.

use std::io;

use axum::{
    Extension,
    body::Body,
    extract::{Path, RawQuery, State},
    http::header,
    response::{IntoResponse, Response},
};
use futures_util::stream::try_unfold;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use time::Date;

use super::{
    Api, Caller, Reply, format_time,
    guard::MAX_BUFFERED_RESPONSE,
    page,
    problem::{NOT_FOUND, PARAMETER, Problem},
    undelivered, wire,
};
use crypto::signature::digest::StreamingDigest;
use ledger::receipt::Receipts;
use model::clock;

/// Lifetime of a download link, in milliseconds. It starts at the response, because a long bill takes minutes to generate.
const LINK_TTL_MS: i64 = 300_000;
/// Number of leading hex digits of the file's SHA-256 that a link contains.
const DIGITS: usize = 16;

/// The parameters that determine the content of a bill, the CSV list of one day's deliveries to a partner. They are encoded in
/// the download link, because more deliveries can arrive between the bill request and the download.
struct Bill<'a> {
    partner: &'a str,
    day: Date,
    /// Whether the bill also lists undelivered items.
    open: bool,
    /// The time the bill was requested, in Unix milliseconds.
    made_at: i64,
    /// Maximum number of deliveries to include, counted from the start of the day.
    deliveries: usize,
}

/// Generates the CSV of a bill for one day in China time: delivery ID, time and receipt. It works in chunks, because the bill
/// for a partner's first day can reach a gigabyte.
struct BillCsv {
    api: Api,
    head: &'static str,
    receipts: Receipts,
    max_deliveries: usize,
    open: Option<undelivered::UndeliveredCsv>,
    /// Number of deliveries written to the CSV so far. `bytes` and `digests` also cover only the output so far.
    deliveries: usize,
    bytes: usize,
    digests: StreamingDigest,
}

impl BillCsv {
    async fn of(api: &Api, &Bill { partner, day, open, made_at, deliveries }: &Bill<'_>) -> Result<Self, Problem> {
        let (start, end) = (clock::midnight(day), day.next_day().map_or(i64::MAX, clock::midnight));
        let receipts = Receipts::between(&api.hub.store, partner, start, end).await?;
        Ok(Self {
            api: api.clone(),
            head: "delivery_id,delivered_at,receipt\n",
            receipts,
            max_deliveries: deliveries,
            open: open.then(|| undelivered::UndeliveredCsv::new(partner, start, end.min(made_at + 1))),
            deliveries: 0,
            bytes: 0,
            digests: StreamingDigest::default(),
        })
    }

    /// Returns the next CSV chunk, which may be empty, or `None` at the end.
    async fn read(&mut self) -> Result<Option<String>, Problem> {
        let chunk = if !self.head.is_empty() {
            Some(std::mem::take(&mut self.head).to_owned())
        } else if let Some(text) = Box::pin(self.delivered()).await? {
            Some(text)
        } else if let Some(section) = &mut self.open {
            Box::pin(section.read(&self.api)).await?
        } else {
            None
        };
        if let Some(chunk) = &chunk {
            self.bytes += chunk.len();
            self.digests.add(chunk.as_bytes());
        }
        Ok(chunk)
    }

    async fn delivered(&mut self) -> Result<Option<String>, Problem> {
        if self.deliveries == self.max_deliveries {
            return Ok(None);
        }
        let Some(mut rows) = self.receipts.read().await? else { return Ok(None) };
        rows.truncate(self.max_deliveries - self.deliveries);
        self.deliveries += rows.len();
        let mut text = String::new();
        for row in &rows {
            // A receipt is free text from the hub or the partner's server. Commas and quotes in it must not shift the
            // columns.
            let receipt = row.ack.replace(|one: char| one == '"' || one.is_control(), " ");
            // Prevent formula injection when the bill is opened in a spreadsheet.
            let receipt = receipt.trim_start_matches(['=', '+', '-', '@', ' ']);
            text.push_str(&format!("{},{},\"{receipt}\"\n", row.delivery, format_time(row.at).unwrap_or_default()));
        }
        Ok(Some(text))
    }
}

/// Handles `GET /v1/bills/{date}`: returns the size, digests and a signed download link of the bill, the CSV list of that day's
/// deliveries to the calling partner.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(date): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::Bill>, Problem> {
    let open = page::open(query.as_deref())?;
    let Some(date) = clock::parse_day(&date) else {
        return Err(Problem::from(PARAMETER).at("/path/date").detail("a day like 2017-07-03"));
    };
    let bill = Bill { partner: &caller.partner, day: date, open, made_at: clock::millis(), deliveries: usize::MAX };
    let mut lines = BillCsv { digests: StreamingDigest::with_sm3(), ..BillCsv::of(&api, &bill).await? };
    while lines.read().await?.is_some() {}
    let (sha256, expires) = (lines.digests.sha256_hex(), clock::millis() + LINK_TTL_MS);
    let token = token(&api, &Bill { deliveries: lines.deliveries, ..bill }, expires, &sha256[..DIGITS]);
    Ok(Reply::ok(wire::Bill {
        date: clock::iso_date(date),
        // Today's bill is still growing.
        complete: date < clock::today(),
        deliveries: wire::count(lines.deliveries),
        bytes: wire::count(lines.bytes),
        sha256,
        sm3: lines.digests.sm3_hex().unwrap_or_default(),
        link: format!("/v1/files/{token}"),
        expires_at: format_time(expires),
    }))
}

fn mac(api: &Api, text: &str) -> Option<Hmac<Sha256>> {
    let mut mac = Hmac::<Sha256>::new_from_slice(&api.hub.keys.derive("bill-link")).ok()?;
    mac.update(text.as_bytes());
    Some(mac)
}

fn token(api: &Api, Bill { partner, day, open, made_at, deliveries }: &Bill<'_>, expires: i64, sha256: &str) -> String {
    let text = format!("{partner}.{}.{open}.{made_at}.{expires}.{deliveries}.{sha256}", clock::iso_date(*day));
    let tag = mac(api, &text).map(|mac| hex::encode(mac.finalize().into_bytes())).unwrap_or_default();
    format!("{text}.{tag}")
}

/// Verifies a download token and returns the bill parameters and the expected SHA-256 prefix. Returns `None` if the token is
/// invalid or expired.
fn read<'a>(api: &Api, token: &'a str) -> Option<(Bill<'a>, &'a str)> {
    let (text, tag) = token.rsplit_once('.')?;
    mac(api, text)?.verify_slice(&hex::decode(tag).ok()?).ok()?;
    let [partner, date, open, made_at, expires, deliveries, sha256] = text.split('.').collect::<Vec<_>>()[..] else {
        return None;
    };
    if clock::millis() > expires.parse::<i64>().ok()? {
        return None;
    }
    let (made_at, deliveries) = (made_at.parse().ok()?, deliveries.parse().ok()?);
    Some((Bill { partner, day: clock::parse_day(date)?, open: open.parse().ok()?, made_at, deliveries }, sha256))
}

/// Handles `GET /v1/files/{token}`: downloads a bill, the CSV list of one day's deliveries to a partner. The signed token is
/// the only authorization. Responds 404 if the token is invalid or expired, or the content has changed.
pub async fn file(State(api): State<Api>, Path(token): Path<String>) -> Result<Response, Problem> {
    let not_found = |reason: &str| Problem::from(NOT_FOUND).detail(format!("{reason}: request the bill again"));
    let (bill, sha256) = read(&api, &token).ok_or_else(|| not_found("the link is invalid or has expired"))?;
    let (mut lines, mut text) = (BillCsv::of(&api, &bill).await?, String::new());
    while let Some(chunk) = lines.read().await? {
        if lines.bytes <= MAX_BUFFERED_RESPONSE {
            text.push_str(&chunk);
        }
    }
    let digest = lines.digests.sha256_hex();
    if !digest.starts_with(sha256) {
        return Err(not_found("the content of the bill has changed"));
    }
    let kind = [(header::CONTENT_TYPE, "text/csv; charset=utf-8")];
    if lines.bytes <= MAX_BUFFERED_RESPONSE {
        return Ok((kind, text).into_response());
    }
    let body = stream_bill(BillCsv::of(&api, &bill).await?, lines.bytes, digest);
    Ok((kind, [(header::CONTENT_LENGTH, lines.bytes.to_string())], body).into_response())
}

/// Streams a large delivery bill of `bytes` bytes by generating its CSV a second time. If the digest differs from `sha256`, the
/// stream fails before the announced length, so that the client cannot mistake it for a complete file.
fn stream_bill(lines: BillCsv, bytes: usize, sha256: String) -> Body {
    Body::from_stream(try_unfold((lines, sha256), move |(mut lines, sha256)| async move {
        let chunk = lines.read().await.map_err(|_| io::Error::other("the database failed"))?;
        if (chunk.is_none() || lines.bytes >= bytes) && lines.digests.sha256_hex() != sha256 {
            return Err(io::Error::other("the bill has changed"));
        }
        Ok::<_, io::Error>(chunk.map(|chunk| (chunk, (lines, sha256))))
    }))
}
