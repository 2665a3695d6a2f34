//! `/soap/medaid`: the medical assistance settlement service for hospital systems that use SOAP 1.1 or 1.2, in GBK or UTF-8.
//!
//! A request carries the hospital code, a timestamp, a MAC and one string. That string is a separate XML document, in CDATA
//! or escaped, as systems from 2011 send it. The response is a similar document with a return code, where `00000` means
//! success. The MAC covers the string and not the whole message, because the SOAP toolkits of these systems do not expose the
//! raw message.

mod envelope;
mod payload;
mod sign;
mod wsdl;

use std::net::SocketAddr;

use axum::{
    Router,
    extract::{ConnectInfo, Request, State},
    http::{StatusCode, header, uri::Authority},
    response::{IntoResponse, Response},
    routing::get,
};
use serde_json::{Map, Value, json};

use super::v1::{
    Api,
    problem::{KINDS, NOT_ALLOWED},
};
use envelope::{SoapDialect, SoapFaultCode};
use errors::{Code, Fault};
use server::tls::Peer;
use settlement::{
    institution_api::{Caller, InstitutionCall},
    processing::Error,
};
use sources::http_push::body::{BodyError, read_limited};

/// Error code: the SOAP message is not a valid request to this service.
pub const INVALID_MESSAGE: Code = Code::new(7226);
/// Error code: authentication failed because of the hospital code, the source network or the MAC.
pub const AUTH_FAILED: Code = Code::new(7225);

/// Maximum size of a SOAP message, in bytes.
const MAX_MESSAGE_BYTES: usize = 1 << 20;
/// The namespace of the operations.
const NAMESPACE: &str = "urn:civilhub:medaid";
/// Return codes for success and for an unknown outcome.
const SUCCESS_CODE: &str = "00000";
const UNKNOWN: &str = "90001";

/// Returns the route `/soap/medaid`: GET serves the WSDL, and POST runs an operation.
pub fn routes() -> Router<Api> {
    Router::new().route("/soap/medaid", get(serve_wsdl).post(handle_request))
}

async fn serve_wsdl(request: Request) -> Response {
    let (headers, authority) = (request.headers(), request.uri().authority().map(Authority::as_str));
    let host = authority.or_else(|| headers.get(header::HOST)?.to_str().ok()).unwrap_or("127.0.0.1");
    let secured = request.extensions().get::<ConnectInfo<Peer>>().is_some();
    let forwarded = headers.get("x-forwarded-proto").is_some_and(|scheme| scheme == "https");
    let address = format!("{}://{host}/soap/medaid", if secured || forwarded { "https" } else { "http" });
    ([(header::CONTENT_TYPE, "text/xml; charset=utf-8")], wsdl::document(&address)).into_response()
}

async fn handle_request(State(api): State<Api>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    // The TLS listener stores the peer address under a different extension type.
    let secured = || parts.extensions.get::<ConnectInfo<Peer>>().map(|peer| peer.0.address);
    let peer = parts.extensions.get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0).or_else(secured);
    let peer = peer.map(|address| address.ip().to_canonical());
    let bytes = match read_limited(body, MAX_MESSAGE_BYTES).await {
        Ok(bytes) => bytes,
        Err(error) => return SoapDialect::detect(&parts.headers, b"").fault(SoapFaultCode::Sender, &body_read_error(error)),
    };
    let dialect = SoapDialect::detect(&parts.headers, &bytes);
    let soap_request = match dialect.read(&bytes) {
        Ok(soap_request) => soap_request,
        Err((fault_code, fault)) => return dialect.fault(fault_code, &fault),
    };
    let certificate = parts.extensions.get::<ConnectInfo<Peer>>().and_then(|peer| peer.0.certificate.as_deref());
    let caller = match sign::authenticate(&api, &soap_request, peer, certificate).await {
        Ok(caller) => caller,
        Err(Error::Refused(fault)) => return dialect.fault(SoapFaultCode::Sender, &fault),
        Err(Error::Unknown(_)) => return dialect.response(&soap_request.operation, &payload::document(&unknown_outcome())),
    };
    if api.institution_rates.check_key(&format!("{}:{}", caller.partner, caller.institution)).is_err() {
        return dialect.fault(SoapFaultCode::Receiver, &Fault::new(super::v1::problem::RATE.code, "too many requests"));
    }
    let result = call(&api, &caller, &soap_request.operation, &soap_request.payload).await;
    dialect.response(&soap_request.operation, &payload::document(&with_return_code(result)))
}

async fn call(api: &Api, caller: &Caller, operation: &str, payload: &str) -> Result<Value, Error> {
    let closed = || Error::Unknown("the settlement service is unavailable".to_owned());
    let call = InstitutionCall::named(operation).ok_or_else(closed)?;
    let fields = payload::given(call, payload)?;
    // One system may serve several hospitals. Without this check, one hospital's bill could be paid to another.
    if fields.get("institution").is_some_and(|named| *named != caller.institution) {
        let fault = Fault::new(NOT_ALLOWED.code, "the document names a different institution from the one that signed it");
        return Err(fault.at_pointer("/institution").hint("sign with the code and the secret of that institution").into());
    }
    api.settlement.call(caller, call, &fields).await
}

fn body_read_error(error: BodyError) -> Fault {
    match error {
        BodyError::TooLarge => {
            Fault::new(INVALID_MESSAGE, "the message is too large").expected(format!("at most {MAX_MESSAGE_BYTES} bytes"))
        }
        BodyError::Interrupted => Fault::new(INVALID_MESSAGE, "the message is incomplete").hint("send it again"),
    }
}

/// Converts a settlement operation's result into SOAP response fields with a `return_code`. The code is `00000` for success,
/// `90001` for an unknown outcome, and for a rejection `0` followed by the four digits of its `CH-` error code.
fn with_return_code(answer: Result<Value, Error>) -> Map<String, Value> {
    let fault = match answer {
        Ok(Value::Object(mut answer)) => {
            answer.insert("return_code".to_owned(), SUCCESS_CODE.into());
            answer.insert("return_msg".to_owned(), "成功".into());
            return answer;
        }
        Ok(_) | Err(Error::Unknown(_)) => return unknown_outcome(),
        Err(Error::Refused(fault)) => fault,
    };
    let kind = KINDS.iter().find(|kind| kind.code == fault.code);
    let digits = fault.code.to_string().replace("CH-", "0");
    let mut coded = Map::from_iter([
        ("return_code".to_owned(), digits.into()),
        ("return_msg".to_owned(), kind.map_or("请求有误", |kind| kind.zh).into()),
        ("return_detail".to_owned(), detail(&fault).into()),
    ]);
    if let Some(location) = fault.place.pointer.or(fault.place.column) {
        coded.insert("return_field".to_owned(), location.into());
    }
    coded
}

fn detail(fault: &Fault) -> String {
    let more = [fault.expected.as_ref().map(|text| format!("expected {text}")), fault.hint.clone()].into_iter().flatten();
    more.fold(fault.message.clone(), |detail, more| format!("{detail}; {more}"))
}

fn unknown_outcome() -> Map<String, Value> {
    let answer = json!({ "return_code": UNKNOWN, "return_msg": "结果未知，请按幂等键查询", "return_detail": "the outcome is unknown: query it by the idempotency key" });
    answer.as_object().cloned().unwrap_or_default()
}

/// Returns the HTTP status of a SOAP fault. SOAP 1.1 uses 500 for all faults. SOAP 1.2 uses 400 for `Sender` only (part 2,
/// table 20).
fn status(fault_code: SoapFaultCode, is_soap_12: bool) -> StatusCode {
    if is_soap_12 && fault_code == SoapFaultCode::Sender { StatusCode::BAD_REQUEST } else { StatusCode::INTERNAL_SERVER_ERROR }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_status_depends_on_the_soap_version() {
        let all = [SoapFaultCode::Sender, SoapFaultCode::Receiver, SoapFaultCode::Version, SoapFaultCode::Header];
        assert_eq!(all.map(|blame| status(blame, true).as_u16()), [400, 500, 500, 500]);
        assert_eq!(all.map(|blame| status(blame, false).as_u16()), [500; 4]);
    }
}
