//! Builds SOAP request envelopes from an operation and its parameters.

use quick_xml::escape::escape;
use reqwest::header::{HeaderMap, HeaderValue};
use serde::Deserialize;

use errors::Fault;
use formats::options;

/// A parameter of an operation. A name like `query/page` makes it a nested field. `value` may contain `{page}`, `{size}` and
/// `{since}`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Parameter {
    pub name: String,
    #[serde(default)]
    pub value: String,
    /// The literal parts of `value` around its resolved secrets, as written in the adapter.
    #[serde(skip)]
    pub written: Option<Vec<String>>,
}

impl Parameter {
    /// Returns the parameter's value with its resolved secrets removed, so that braces in a secret are not taken for
    /// placeholders.
    fn literal_value(&self) -> String {
        self.written.as_ref().map_or_else(|| self.value.clone(), |parts| parts.concat())
    }

    /// Returns the parameter's value with `fill` applied to each literal part. Resolved secrets stay unchanged.
    fn filled(&self, fill: impl Fn(&str) -> String) -> String {
        let Some(parts) = &self.written else { return fill(&self.value) };
        let (mut text, mut rest) = (String::new(), self.value.as_str());
        for (at, part) in parts.iter().map(String::as_str).enumerate() {
            let found = if at + 1 == parts.len() { rest.rsplit_once(part) } else { rest.split_once(part) };
            let Some((secret, after)) = found else { break };
            text.push_str(secret);
            text.push_str(&fill(part));
            rest = after;
        }
        text + rest
    }

    /// Returns whether the parameter has the same non-empty value in every request.
    pub(super) fn is_fixed(&self) -> bool {
        !self.value.is_empty() && !placeholders(&self.literal_value()).any(|name| PLACEHOLDERS.contains(&name))
    }

    /// Returns whether the parameter is constant and named like a password.
    pub(super) fn is_password(&self) -> bool {
        let name = self.name.to_lowercase();
        self.is_fixed() && (name.contains("pass") || name.contains("pwd"))
    }
}

/// The valid placeholder names.
const PLACEHOLDERS: [&str; 3] = ["page", "size", "since"];

/// The request template of one operation, with placeholders for the paging values.
pub struct RequestTemplate {
    headers: HeaderMap,
    prefix: String,
    parameters: Vec<Parameter>,
    suffix: String,
}

impl RequestTemplate {
    /// Builds the template for an operation's SOAP requests. `qualified` puts the parameter elements in `namespace` too.
    /// `action` defaults to `<namespace>/<operation>`. Fails for an invalid XML name or unknown placeholder, or if no parameter
    /// contains `{page}`.
    ///
    /// # Errors
    /// Returns an error for each invalid XML name or unknown placeholder, and if no parameter has `{page}`.
    pub fn new(
        namespace: &str,
        version: &str,
        qualified: bool,
        operation: &str,
        action: Option<&str>,
        mut parameters: Vec<Parameter>,
    ) -> Result<Self, Vec<Fault>> {
        let mut faults = Vec::new();
        if !is_name(operation) {
            faults.push(options::invalid_option("operation", "is not a valid XML name"));
        }
        for parameter in &parameters {
            if !parameter.name.split('/').all(is_name) {
                faults.push(options::invalid_option("parameters", format!("`{}` is not a valid XML name", parameter.name)));
            }
            if placeholders(&parameter.literal_value()).any(|name| !PLACEHOLDERS.contains(&name)) {
                // Do not quote the value, which may be a password.
                let fault =
                    options::invalid_option("parameters", format!("`{}` has an unknown placeholder in braces", parameter.name));
                faults.push(fault.expected("`{page}`, `{size}` or `{since}`"));
            }
        }
        if !parameters.iter().any(|parameter| parameter.literal_value().contains("{page}")) {
            // A whole query may be stored as a secret because it contains a password. Look for placeholders in secrets too.
            for parameter in &mut parameters {
                parameter.written = None;
            }
        }
        if !parameters.iter().any(|parameter| parameter.value.contains("{page}")) {
            faults.push(
                options::invalid_option("parameters", "no parameter has `{page}`")
                    .expected("{ name = \"pageNo\", value = \"{page}\" }"),
            );
        }
        let action = action.map_or_else(|| format!("{}/{operation}", namespace.trim_end_matches('/')), str::to_owned);
        let headers = headers(version, &action).map_err(|fault| faults.push(fault)).unwrap_or_default();
        if !faults.is_empty() {
            return Err(faults);
        }
        let envelope = if version == "1.2" { SOAP_12 } else { SOAP_11 };
        let (open, close) = if qualified {
            (format!("<{operation} xmlns=\"{}\">", escape(namespace)), format!("</{operation}>"))
        } else {
            (format!("<n:{operation} xmlns:n=\"{}\">", escape(namespace)), format!("</n:{operation}>"))
        };
        Ok(Self {
            headers,
            prefix: format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?><s:Envelope xmlns:s=\"{envelope}\"><s:Body>{open}"),
            parameters,
            suffix: format!("{close}</s:Body></s:Envelope>"),
        })
    }

    /// Returns the HTTP headers and the SOAP envelope that request one page, with `{page}`, `{size}` and `{since}` replaced by
    /// the arguments.
    pub fn fill(&self, page: u64, size: u64, since: &str) -> (HeaderMap, String) {
        let mut text = self.prefix.clone();
        let mut open = Vec::new();
        let (page, size) = (page.to_string(), size.to_string());
        for parameter in &self.parameters {
            let mut parents: Vec<&str> = parameter.name.split('/').collect();
            let name = parents.pop().unwrap_or_default();
            text.push_str(&transition_tags(&open, &parents));
            open = parents;
            let value = parameter.filled(|part| part.replace("{page}", &page).replace("{size}", &size).replace("{since}", since));
            text.push_str(&format!("<{name}>{}</{name}>", escape(value)));
        }
        (self.headers.clone(), text + &transition_tags(&open, &[]) + &self.suffix)
    }
}

/// Returns the XML tags that close the open elements `from` and open the elements `to`, skipping their common ancestors. Going
/// from `a/b` to `a/c` gives `</b><c>`.
fn transition_tags(from: &[&str], to: &[&str]) -> String {
    let shared = from.iter().zip(to).take_while(|(one, other)| one == other).count();
    let ends = from.iter().skip(shared).rev().map(|name| format!("</{name}>"));
    ends.chain(to.iter().skip(shared).map(|name| format!("<{name}>"))).collect()
}

const SOAP_11: &str = "http://schemas.xmlsoap.org/soap/envelope/";
const SOAP_12: &str = "http://www.w3.org/2003/05/soap-envelope";

fn headers(version: &str, action: &str) -> Result<HeaderMap, Fault> {
    let mut headers = HeaderMap::new();
    let value = |text: String| {
        HeaderValue::try_from(text)
            .map_err(|_| options::invalid_option("action", "contains characters that are not allowed in a header"))
    };
    match version {
        "1.1" => {
            headers.insert("content-type", HeaderValue::from_static("text/xml; charset=utf-8"));
            headers.insert("soapaction", value(format!("\"{action}\""))?);
        }
        "1.2" => {
            drop(headers.insert("content-type", value(format!("application/soap+xml; charset=utf-8; action=\"{action}\""))?))
        }
        _ => return Err(options::invalid_option("version", "is not a SOAP version").expected("`1.1` or `1.2`")),
    }
    Ok(headers)
}

/// Iterates over the placeholder names in a parameter value, such as `page` for `{page}`. Braces that are empty or contain
/// quotes are JSON objects, and are skipped.
fn placeholders(value: &str) -> impl Iterator<Item = &str> {
    let between = value.split('{').skip(1).filter_map(|rest| rest.split_once('}').map(|(name, _)| name));
    between.filter(|name| !name.is_empty() && !name.contains(['"', '\'']))
}

/// Returns whether a string is a simple XML name: letters, digits, `_`, `-` and `.`, starting with a letter or `_`.
fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-' | '.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(names: &[&str]) -> Option<String> {
        let parameters =
            names.iter().map(|name| Parameter { name: (*name).to_owned(), value: "{page}".to_owned(), written: None });
        Some(RequestTemplate::new("urn:s", "1.1", false, "g", None, parameters.collect()).ok()?.fill(7, 2, "").1)
    }

    /// The text in braces may be part of a password.
    #[test]
    fn unknown_placeholder_error_does_not_quote_the_value() {
        for value in ["a{hush}b", r#"{"pwd": "{hush}"}"#] {
            let parameters = [("login", value), ("no", "{page}")];
            let parameters =
                parameters.map(|(name, value)| Parameter { name: name.to_owned(), value: value.to_owned(), written: None });
            let message =
                format!("{:?}", RequestTemplate::new("urn:s", "1.1", false, "g", None, parameters.to_vec()).err().unwrap());
            assert!(message.contains("`login`") && !message.contains("hush"), "{message}");
        }
    }

    /// Substituting the page into a password would make the login fail.
    #[test]
    fn placeholders_in_a_secret_are_kept_unless_it_is_the_query() {
        for (written, value, other, sent) in [
            ("${PWD}", "a{page}{since}", "{page}", "a{page}{since}"),
            ("u:${PWD}:{page}:${KEY}:{size}", "u:{page}:{page}:{size}:{size}", "", "u:{page}:7:{size}:2"),
            ("{size}", "{size}", "{page}", "2"),
            ("${QUERY}", "hush:{page}", "", "hush:7"),
        ] {
            let written = Some(crate::secrets::literal_parts(written));
            let login = Parameter { name: "login".to_owned(), value: value.to_owned(), written };
            let other = Parameter { name: "no".to_owned(), value: other.to_owned(), written: None };
            let body = RequestTemplate::new("urn:s", "1.1", false, "g", None, vec![login, other]).unwrap().fill(7, 2, "then").1;
            assert!(body.contains(&format!("<login>{sent}</login>")), "{body}");
        }
    }

    /// Most Java operations take an object.
    #[test]
    fn parameters_may_be_fields_of_an_object() {
        let sent = body(&["head/user", "key", "q/since", "q/paging/no", "q/paging/size"]).unwrap();
        let inner = "<head><user>7</user></head><key>7</key><q><since>7</since><paging><no>7</no><size>7</size></paging></q>";
        assert!(sent.contains(&format!("<n:g xmlns:n=\"urn:s\">{inner}</n:g>")), "{sent}");
        assert!(["q/", "/q", "q//no", "q/a b"].into_iter().all(|name| body(&[name]).is_none()));
    }
}
