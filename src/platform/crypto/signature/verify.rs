//! Verifies the signatures of a request by the rules of the partner API.

use axum::http::HeaderMap;

use super::{
    Error,
    algorithm::Verify,
    base::Message,
    digest,
    structured::{BareItem, Dictionary, Item, Member, Parameters, dictionary},
};

/// The allowed clock skew of `created` in either direction, in seconds.
pub const MAX_CLOCK_SKEW: i64 = 300;

/// The maximum number of signatures verified per message. A key rotation needs two.
pub const MAX_SIGNATURES: usize = 4;

const INPUT: &str = "signature-input";
const SIGNATURE: &str = "signature";

/// A parsed signature that has not been verified yet.
#[derive(Debug, Clone)]
pub struct Candidate {
    pub label: String,
    pub keyid: String,
    pub nonce: String,
    pub created: i64,
    components: Vec<Item>,
    parameters: Parameters,
    signature: Vec<u8>,
}

/// Parses the HTTP message signatures (RFC 9421) in `headers` without verifying them. Incomplete signatures are skipped, and
/// the call fails if no complete one exists.
///
/// A caller that accepts the message must record the nonces of all signatures. Otherwise it could be replayed with the accepted
/// signature removed.
pub fn candidates(headers: &HeaderMap) -> Result<Vec<Candidate>, Error> {
    let (inputs, signatures) = (members(headers, INPUT)?, members(headers, SIGNATURE)?);
    let (mut found, mut fault) = (Vec::new(), Error::Unsigned);
    for (label, member) in inputs {
        let Member::InnerList(list) = member else { return Err(Error::Unreadable(INPUT)) };
        let Some(Member::Item(Item { bare_item: BareItem::ByteSequence(signature), .. })) = signatures.get(&label) else {
            fault = Error::Unreadable(SIGNATURE);
            continue;
        };
        match Candidate::new(label.as_str().to_owned(), list.items, list.params, signature.clone()) {
            Ok(candidate) => found.push(candidate),
            Err(error) => fault = error,
        }
    }
    if found.is_empty() { Err(fault) } else { Ok(found) }
}

fn members(headers: &HeaderMap, name: &'static str) -> Result<Dictionary, Error> {
    let mut lines = Vec::new();
    for value in headers.get_all(name) {
        lines.push(value.to_str().map_err(|_| Error::Unreadable(name))?);
    }
    if lines.is_empty() {
        return Err(Error::Unsigned);
    }
    dictionary(&lines.join(", ")).ok_or(Error::Unreadable(name))
}

impl Candidate {
    fn new(label: String, components: Vec<Item>, parameters: Parameters, signature: Vec<u8>) -> Result<Self, Error> {
        let text = |name: &'static str| match parameter(&parameters, name) {
            Some(BareItem::String(text)) => Ok(text.as_str().to_owned()),
            Some(_) => Err(Error::Unreadable(INPUT)),
            None => Err(Error::NotCovered(name)),
        };
        let (keyid, nonce) = (text("keyid")?, text("nonce")?);
        let created = match parameter(&parameters, "created") {
            Some(BareItem::Integer(created)) => i64::from(*created),
            Some(_) => return Err(Error::Unreadable(INPUT)),
            None => return Err(Error::NotCovered("created")),
        };
        // Short nonces collide, and long ones fill the database.
        if !(8..=128).contains(&nonce.len()) || keyid.is_empty() || keyid.len() > 128 {
            return Err(Error::Unreadable(INPUT));
        }
        Ok(Self { label, keyid, nonce, created, components, parameters, signature })
    }

    /// Verifies this signature with `key` at the Unix time `now`: its age, covered components, algorithm, value and body
    /// digest.
    pub fn check(&self, message: &Message<'_>, body: &[u8], key: &dyn Verify, now: i64) -> Result<(), Error> {
        self.in_time(now)?;
        self.covers(message, body)?;
        match parameter(&self.parameters, "alg") {
            None => {}
            Some(BareItem::String(name)) if name.as_str() == key.algorithm().as_str() => {}
            Some(_) => return Err(Error::Mismatch),
        }
        // Behind a proxy the original scheme is unknown, so try both, starting with the message's.
        let other = if message.scheme == "http" { "https" } else { "http" };
        let mut previous_base = String::new();
        for scheme in [message.scheme, other] {
            let base = Message { scheme, authority: without_port(message.authority, scheme), ..message.clone() };
            let base = base.base(&self.components, &self.parameters)?;
            // Without `@target-uri` or a similar component, both bases are identical and one verification is enough.
            if base != previous_base && key.verify(base.as_bytes(), &self.signature) {
                return self.body(message, body);
            }
            previous_base = base;
        }
        Err(Error::Mismatch)
    }

    /// Returns the signature base (the signed text) as the hub computes it for `message`, for debugging a mismatch. Returns
    /// `None` if a covered component is missing or unsupported.
    pub fn base(&self, message: &Message<'_>) -> Option<String> {
        let authority = without_port(message.authority, message.scheme);
        Message { authority, ..message.clone() }.base(&self.components, &self.parameters).ok()
    }

    fn in_time(&self, now: i64) -> Result<(), Error> {
        let expired = match parameter(&self.parameters, "expires") {
            None => false,
            Some(BareItem::Integer(expires)) => i64::from(*expires) < now,
            // A malformed `expires` must not be treated as absent.
            Some(_) => return Err(Error::Unreadable(INPUT)),
        };
        if now.abs_diff(self.created) > MAX_CLOCK_SKEW.unsigned_abs() || expired { Err(Error::Clock) } else { Ok(()) }
    }

    fn covers(&self, message: &Message<'_>, body: &[u8]) -> Result<(), Error> {
        let has = |name: &str| {
            self.components
                .iter()
                .any(|item| item.bare_item.as_string().is_some_and(|text| text.as_str() == name) && item.params.is_empty())
        };
        let path = has("@request-target") || has("@path") && (message.query.is_none() || has("@query"));
        if !has("@method") {
            Err(Error::NotCovered("@method"))
        } else if !(has("@target-uri") || has("@authority") && path) {
            Err(Error::NotCovered("@target-uri"))
        } else if !body.is_empty() && !has(digest::FIELD) {
            Err(Error::NotCovered(digest::FIELD))
        } else {
            Ok(())
        }
    }

    fn body(&self, message: &Message<'_>, body: &[u8]) -> Result<(), Error> {
        let mut lines = message.headers.get_all(digest::FIELD).iter().peekable();
        if lines.peek().is_none() && body.is_empty() {
            return Ok(());
        }
        let lines: Option<Vec<&str>> = lines.map(|value| value.to_str().ok()).collect();
        digest::check(&lines.ok_or(Error::Unreadable(digest::FIELD))?.join(", "), body)
    }
}

fn parameter<'a>(parameters: &'a Parameters, name: &str) -> Option<&'a BareItem> {
    parameters.iter().find(|(key, _)| key.as_str() == name).map(|(_, value)| value)
}

/// Strips the scheme's default port (`:443` or `:80`) from `authority`, as RFC 9421, section 2.2.3 requires.
fn without_port<'a>(authority: &'a str, scheme: &str) -> &'a str {
    let usual = if scheme == "https" { ":443" } else { ":80" };
    authority.strip_suffix(usual).unwrap_or(authority)
}
