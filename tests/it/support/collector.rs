//! A collector on loopback that decodes OTLP traces and metrics with its own decoder.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Read,
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode},
    routing::post,
};

/// A received span.
#[derive(Debug, Clone, Default)]
pub struct Span {
    pub trace: String,
    pub id: String,
    pub parent: String,
    pub name: String,
    pub start: u64,
    pub end: u64,
    pub attributes: BTreeMap<String, String>,
    /// Attributes of the process that sent it.
    pub process: BTreeMap<String, String>,
}

/// A received metrics export.
#[derive(Debug, Clone, Default)]
pub struct MetricsExport {
    pub names: BTreeSet<String>,
    /// Attributes of the process that sent it.
    pub process: BTreeMap<String, String>,
}

#[derive(Default)]
struct Received {
    /// How many more trace requests are answered with 503.
    failures_left: usize,
    spans: Vec<Span>,
    rejected_spans: Vec<Span>,
    metrics: Vec<MetricsExport>,
    headers: Vec<HeaderMap>,
}

type Shared = Arc<Mutex<Received>>;

pub struct Collector {
    pub address: SocketAddr,
    received: Shared,
}

impl Collector {
    pub async fn start() -> Self {
        let received = Shared::default();
        let app = Router::new()
            .route("/v1/traces", post(receive_traces))
            .route("/v1/metrics", post(receive_metrics))
            .fallback(async || StatusCode::SERVICE_UNAVAILABLE)
            .with_state(Arc::clone(&received));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, app).await });
        Self { address, received }
    }

    /// Answers the next `requests` trace requests with 503.
    pub fn fail_next(&self, requests: usize) {
        self.received.lock().unwrap().failures_left = requests;
    }

    pub fn spans(&self) -> Vec<Span> {
        self.received.lock().unwrap().spans.clone()
    }

    /// The spans of the requests that were answered with 503.
    pub fn rejected_spans(&self) -> Vec<Span> {
        self.received.lock().unwrap().rejected_spans.clone()
    }

    pub fn metrics(&self) -> Vec<MetricsExport> {
        self.received.lock().unwrap().metrics.clone()
    }

    /// The headers of every export request.
    pub fn headers(&self) -> Vec<HeaderMap> {
        self.received.lock().unwrap().headers.clone()
    }
}

async fn receive_traces(State(received): State<Shared>, headers: HeaderMap, body: Bytes) -> StatusCode {
    let spans = decode(&headers, &body, span);
    let mut received = received.lock().unwrap();
    received.headers.push(headers);
    if received.failures_left > 0 {
        received.failures_left -= 1;
        received.rejected_spans.extend(spans);
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    received.spans.extend(spans);
    StatusCode::OK
}

async fn receive_metrics(State(received): State<Shared>, headers: HeaderMap, body: Bytes) -> StatusCode {
    let mut export = MetricsExport::default();
    decode(&headers, &body, |metric, process| {
        export.names.insert(String::from_utf8(all(&fields(metric), 1).next().unwrap().to_vec()).unwrap());
        export.process.clone_from(process);
    });
    let mut received = received.lock().unwrap();
    received.headers.push(headers);
    received.metrics.push(export);
    StatusCode::OK
}

/// Calls `read` with each span or metric of a request, and with the attributes of the process that sent it.
fn decode<T>(headers: &HeaderMap, body: &[u8], mut read: impl FnMut(&[u8], &BTreeMap<String, String>) -> T) -> Vec<T> {
    let mut plain = Vec::new();
    if headers.get("content-encoding").is_some_and(|encoding| encoding == "gzip") {
        flate2::read::GzDecoder::new(body).read_to_end(&mut plain).unwrap();
    } else {
        plain.extend_from_slice(body);
    }
    let mut items = Vec::new();
    for of_resource in all(&fields(&plain), 1) {
        let of_resource = fields(of_resource);
        let process: BTreeMap<_, _> = all(&of_resource, 1).flat_map(|resource| attributes(&fields(resource), 1)).collect();
        for scope in all(&of_resource, 2) {
            items.extend(all(&fields(scope), 2).map(|bytes| read(bytes, &process)));
        }
    }
    items
}

fn span(bytes: &[u8], process: &BTreeMap<String, String>) -> Span {
    let fields = fields(bytes);
    let bytes = |number| all(&fields, number).next().unwrap_or_default();
    let fixed = |number| fields.iter().find(|field| field.0 == number).map_or(0, |field| field.1);
    Span {
        trace: hex::encode(bytes(1)),
        id: hex::encode(bytes(2)),
        parent: hex::encode(bytes(4)),
        name: String::from_utf8(bytes(5).to_vec()).unwrap(),
        start: fixed(7),
        end: fixed(8),
        attributes: attributes(&fields, 9).into_iter().collect(),
        process: process.clone(),
    }
}

fn attributes(of: &[Field<'_>], number: u64) -> Vec<(String, String)> {
    let read = |bytes: &[u8]| {
        let pair = fields(bytes);
        let key = String::from_utf8(all(&pair, 1).next().unwrap().to_vec()).unwrap();
        let value = fields(all(&pair, 2).next().unwrap());
        let text = value.iter().find(|field| field.0 == 1).map(|field| String::from_utf8(field.2.to_vec()).unwrap());
        (key, text.unwrap_or_else(|| value.iter().find(|field| field.0 == 3).map_or(0, |field| field.1).to_string()))
    };
    all(of, number).map(read).collect()
}

/// A protobuf field: its number, its numeric value and its bytes.
type Field<'a> = (u64, u64, &'a [u8]);

fn all<'a>(fields: &[Field<'a>], number: u64) -> impl Iterator<Item = &'a [u8]> {
    let found: Vec<&'a [u8]> = fields.iter().filter(|field| field.0 == number).map(|field| field.2).collect();
    found.into_iter()
}

fn fields(mut bytes: &[u8]) -> Vec<Field<'_>> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let tag = varint(&mut bytes);
        let field = match tag & 7 {
            0 => (tag >> 3, varint(&mut bytes), &bytes[..0]),
            1 => {
                let (number, rest) = bytes.split_first_chunk::<8>().unwrap();
                bytes = rest;
                (tag >> 3, u64::from_le_bytes(*number), &rest[..0])
            }
            2 => {
                let length = usize::try_from(varint(&mut bytes)).unwrap();
                let (value, rest) = bytes.split_at(length);
                bytes = rest;
                (tag >> 3, 0, value)
            }
            5 => {
                let (number, rest) = bytes.split_first_chunk::<4>().unwrap();
                bytes = rest;
                (tag >> 3, u32::from_le_bytes(*number).into(), &rest[..0])
            }
            other => panic!("wire type {other}"),
        };
        fields.push(field);
    }
    fields
}

fn varint(bytes: &mut &[u8]) -> u64 {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (first, rest) = bytes.split_first().unwrap();
        *bytes = rest;
        number |= u64::from(first & 0x7f) << shift;
        if first & 0x80 == 0 {
            break;
        }
    }
    number
}
