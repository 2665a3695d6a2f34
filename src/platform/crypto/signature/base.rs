//! The signature base: the text over which a message is signed (RFC 9421, section 2.5).

use axum::http::HeaderMap;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sfv::FieldType;

use super::{
    Error,
    structured::{BareItem, Item, Parameters, write_list},
};

/// The parts of an HTTP message that a signature can cover.
#[derive(Debug, Clone)]
pub struct Message<'a> {
    pub method: &'a str,
    /// `https` or `http`.
    pub scheme: &'a str,
    /// Host and, if it is not the usual one, port.
    pub authority: &'a str,
    pub path: &'a str,
    /// Without the question mark.
    pub query: Option<&'a str>,
    pub headers: &'a HeaderMap,
    /// The status code, for a response.
    pub status: Option<u16>,
}

/// The maximum size of a signature base in bytes. Header sizes are limited earlier.
const MAX_BASE_BYTES: usize = 64 << 10;

impl Message<'_> {
    /// Builds the RFC 9421 signature base (the text that is signed) from this message's covered `components` and the
    /// signature's `parameters`. Fails if a component is missing, repeated or unsupported, or the text exceeds 64 KiB.
    pub fn base(&self, components: &[Item], parameters: &Parameters) -> Result<String, Error> {
        let mut base = String::new();
        let mut seen: Vec<String> = Vec::with_capacity(components.len());
        for component in components {
            let identifier = component.serialize();
            if seen.contains(&identifier) {
                return Err(Error::Component);
            }
            base.push_str(&identifier);
            base.push_str(": ");
            base.push_str(&self.value(component)?);
            base.push('\n');
            seen.push(identifier);
            if base.len() > MAX_BASE_BYTES {
                return Err(Error::Component);
            }
        }
        base.push_str("\"@signature-params\": ");
        base.push_str(&write_list(components, parameters));
        Ok(base)
    }

    fn value(&self, component: &Item) -> Result<String, Error> {
        let BareItem::String(name) = &component.bare_item else { return Err(Error::Component) };
        let name = name.as_str();
        if name == "@query-param" {
            return self.query_parameter(&component.params);
        }
        // No client of the hub needs `sf`, `bs`, `key`, `tr` or `req`, so component parameters are rejected.
        if !component.params.is_empty() {
            return Err(Error::Component);
        }
        let query = || self.query.map(|query| format!("?{query}"));
        Ok(match name {
            "@status" => self.status.ok_or(Error::Component)?.to_string(),
            "@method" if self.status.is_none() => self.method.to_owned(),
            "@authority" => self.authority.to_ascii_lowercase(),
            "@scheme" => self.scheme.to_ascii_lowercase(),
            "@path" => self.path.to_owned(),
            "@query" => query().unwrap_or_else(|| "?".to_owned()),
            "@request-target" => format!("{}{}", self.path, query().unwrap_or_default()),
            "@target-uri" => {
                let (scheme, authority) = (self.scheme, self.authority.to_ascii_lowercase());
                format!("{scheme}://{authority}{}{}", self.path, query().unwrap_or_default())
            }
            name if name.starts_with('@') || name.bytes().any(|byte| byte.is_ascii_uppercase()) => return Err(Error::Component),
            name => self.field(name)?,
        })
    }

    /// Returns all values of a header, trimmed and joined with commas in order.
    fn field(&self, name: &str) -> Result<String, Error> {
        let mut lines = Vec::new();
        for value in self.headers.get_all(name) {
            lines.push(value.to_str().map_err(|_| Error::Component)?.trim().to_owned());
        }
        if lines.is_empty() { Err(Error::Component) } else { Ok(lines.join(", ")) }
    }

    fn query_parameter(&self, parameters: &Parameters) -> Result<String, Error> {
        let Some((key, BareItem::String(name))) = parameters.first() else { return Err(Error::Component) };
        if key.as_str() != "name" || parameters.len() > 1 {
            return Err(Error::Component);
        }
        let query = self.query.unwrap_or_default();
        let mut found = url::form_urlencoded::parse(query.as_bytes()).filter(|(other, _)| encode(other) == name.as_str());
        match (found.next(), found.next()) {
            (Some((_, value)), None) => Ok(encode(&value)),
            _ => Err(Error::Component),
        }
    }
}

/// Percent-encodes a query parameter as RFC 9421, section 2.2.8 requires: everything but letters, digits and `*-._`, with a
/// space as `%20`.
fn encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'*').remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, ESCAPED).to_string()
}
