//! Rewrites `rpc/encoded` SOAP responses (Axis 1, PHP, older .NET) as the equivalent literal XML.
//!
//! In that style a value may be a reference, as in `<amount href="#id3"/>`, and each value has a type attribute, so no field
//! would be a plain string. WCF has its own references (`z:Id`, `z:Ref`), and writes a repeated value as null.

use std::collections::{HashMap, HashSet};

use quick_xml::events::{BytesStart, Event, attributes::Attribute};

use super::{
    INCOMPLETE,
    markup::{attribute, byte_offset, parser},
};
use crate::web::client::{BODY_LIMIT, too_large};
use errors::Fault;
use formats::{charset::Charset, xml};

mod maps;
#[cfg(test)]
mod tests;

/// The attribute that marks a response as encoded.
const STYLE: &str = "encodingStyle";
/// The namespace of WCF's reference attributes.
const WCF_NAMESPACE: &str = "http://schemas.microsoft.com/2003/10/Serialization/";
/// Attributes that describe the encoding and are not content, if they have a namespace prefix.
const ENCODING_ATTRIBUTES: [&str; 8] = [STYLE, "type", "root", "arrayType", "itemType", "arraySize", "Id", "Size"];
/// Maximum nesting depth, far above that allowed in a row.
const MAX_DEPTH: usize = 128;
/// Maximum bytes read while expanding one response. A few nested references can expand to gigabytes.
const MAX_EXPANDED_BYTES: usize = 4 * BODY_LIMIT;

/// Rewrites a SOAP-encoded or WCF envelope as plain XML, replacing each reference such as `href="#id1"` with its target's
/// content. Returns `None` if the envelope uses neither encoding or is not well-formed. Fails if a reference has no target or
/// is nested too deeply.
///
/// # Errors
/// A reference has no unique target, or the envelope becomes too large or too deep.
pub fn to_literal_xml(bytes: &[u8]) -> Result<Option<String>, Fault> {
    let text = xml::as_text(bytes, Charset::Utf8)?;
    let Some(targets) = (text.contains(STYLE) || text.contains(WCF_NAMESPACE)).then(|| targets(&text)).flatten() else {
        return Ok(None);
    };
    let mut writer =
        LiteralWriter { targets: &targets, open: Vec::new(), read: 0, text: String::new(), has_types: !text.contains(STYLE) };
    writer.copy(&text)?;
    Ok(Some(writer.text))
}

/// The start tag and content of each referenced element, by id.
type Targets<'a> = HashMap<String, (BytesStart<'a>, &'a str)>;

fn targets(text: &str) -> Option<Targets<'_>> {
    let (mut reader, text) = parser(text);
    let (mut found, mut open) = (Targets::new(), Vec::new());
    let (mut wanted, mut ambiguous, mut is_encoded) = (HashSet::<String>::new(), HashSet::<String>::new(), false);
    while open.len() <= MAX_DEPTH {
        let offset = byte_offset(&reader);
        match reader.read_event().ok()? {
            Event::Start(start) => {
                is_encoded |= attribute(&start, STYLE).is_some_and(|style| !style.is_empty()) || declares_wcf_namespace(&start);
                wanted.extend(reference(&start));
                open.push((start, byte_offset(&reader)));
            }
            Event::End(_) => {
                let (start, from) = open.pop()?;
                let Some(id) = own_id(&start) else { continue };
                if reference(&start).is_some() || found.insert(id.clone(), (start, text.get(from..offset)?)).is_some() {
                    ambiguous.insert(id);
                }
            }
            Event::Eof => {
                // Any other `id` may be data.
                found.retain(|id, _| wanted.contains(id) && !ambiguous.contains(id));
                return is_encoded.then_some(found);
            }
            _ => {}
        }
    }
    None
}

/// Returns whether an element declares WCF's namespace, which WCF does on the first element with an id.
fn declares_wcf_namespace(start: &BytesStart<'_>) -> bool {
    let mut attributes = start.attributes();
    attribute(start, "Id").is_some()
        && attributes.with_checks(false).map_while(Result::ok).any(|attr| attr.value == WCF_NAMESPACE)
}

fn own_id(start: &BytesStart<'_>) -> Option<String> {
    let mut attributes = start.attributes();
    let is_wcf_id = |attr: &Attribute<'_>| attr.key.prefix().is_some() && attr.key.local_name().into_inner() == "Id";
    let id = attributes.with_checks(false).map_while(Result::ok).find(is_wcf_id).map(|attr| attr.value);
    id.or_else(|| attribute(start, "id")).map(String::from)
}

/// Returns the id that an element refers to: `href` in SOAP 1.1, `ref` in 1.2, or `Ref` in WCF.
fn reference(start: &BytesStart<'_>) -> Option<String> {
    start.attributes().with_checks(false).map_while(Result::ok).find_map(|attr| referred(&attr).map(str::to_owned))
}

fn referred<'a>(attr: &'a Attribute<'_>) -> Option<&'a str> {
    match attr.key.local_name().into_inner() {
        _ if attr.key.as_namespace_binding().is_some() => None,
        "ref" | "Ref" if attr.key.prefix().is_some() => Some(attr.value.trim_start_matches('#')),
        "href" | "ref" => attr.value.strip_prefix('#'),
        _ => None,
    }
}

/// An element whose end tag has not been written yet.
struct OpenElement {
    /// Its id, if it is a reference target.
    id: Option<String>,
    /// The offset of its start tag in the output.
    from: usize,
    is_map: bool,
}

struct LiteralWriter<'a> {
    targets: &'a Targets<'a>,
    open: Vec<OpenElement>,
    read: usize,
    text: String,
    /// Whether `type` attributes are kept. WCF writes them only to name a subclass.
    has_types: bool,
}

impl LiteralWriter<'_> {
    fn copy(&mut self, text: &str) -> Result<(), Fault> {
        let (mut reader, text) = parser(text);
        self.read += text.len();
        while self.read <= MAX_EXPANDED_BYTES && self.text.len() <= BODY_LIMIT {
            let offset = byte_offset(&reader);
            match reader.read_event().map_err(|_| dangling_reference_error())? {
                // Skip targets that are siblings of the response element. Their fields must not be mistaken for `code` or
                // `total`.
                Event::Start(start) if self.open.len() == 2 && self.id_of(&start).is_some() => {
                    reader.read_to_end(start.name()).map_err(|_| dangling_reference_error())?;
                }
                Event::Start(start) => self.begin(&start)?,
                Event::End(end) => self.end(end.name().into_inner()),
                Event::Eof => return Ok(()),
                _ => self.text.push_str(text.get(offset..byte_offset(&reader)).ok_or_else(dangling_reference_error)?),
            }
        }
        Err(too_large())
    }

    /// Writes a start tag. For a reference, also writes the content of its target.
    fn begin(&mut self, start: &BytesStart<'_>) -> Result<(), Fault> {
        if self.open.len() > MAX_DEPTH {
            return Err(Fault::new(xml::DEPTH, format!("references are nested more than {MAX_DEPTH} levels deep"))
                .hint("send flat records"));
        }
        let (id, targets) = (reference(start), self.targets);
        let (attributes, content, is_map) = match &id {
            None => (self.attributes(start), "", maps::is_map(start)),
            // Write a cyclic reference as null, such as a member that refers to its enclosing household.
            Some(_) if self.open.iter().any(|open| open.id == id) => (" nil='true'".to_owned(), "", false),
            Some(id) => {
                let (target, content) = targets.get(id).ok_or_else(dangling_reference_error)?;
                self.read += target.attributes_raw().len();
                (self.attributes(target), *content, maps::is_map(target))
            }
        };
        let id = id.or_else(|| self.id_of(start));
        self.open.push(OpenElement { id, from: self.text.len(), is_map });
        self.text.extend(["<", start.name().into_inner(), attributes.as_str(), ">"]);
        if content.is_empty() { Ok(()) } else { self.copy(content) }
    }

    /// Writes an end tag. If it closes an entry of a SOAP-encoded map, rewrites that entry as an element named after its key.
    fn end(&mut self, name: &str) {
        self.text.extend(["</", name, ">"]);
        if let Some(OpenElement { from, .. }) = self.open.pop()
            && self.open.last().is_some_and(|parent| parent.is_map)
            && let Some(field) = maps::entry_to_element(&self.text[from..])
        {
            self.text.replace_range(from.., &field);
        }
    }

    fn id_of(&self, start: &BytesStart<'_>) -> Option<String> {
        own_id(start).filter(|id| self.targets.contains_key(id))
    }

    /// Formats an element's attributes for output, without namespace declarations and SOAP encoding attributes. Reference ids
    /// are dropped too, because they vary with a row's position and would make it seem changed.
    fn attributes(&self, start: &BytesStart<'_>) -> String {
        let mut text = String::new();
        for attr in start.attributes().with_checks(false) {
            // Keep malformed attributes, so that the error is reported for their row.
            let Ok(Attribute { key, value }) = attr else { return start.attributes_raw().to_owned() };
            let name = key.local_name().into_inner();
            let is_of_encoding =
                key.prefix().is_some() && ENCODING_ATTRIBUTES.contains(&name) && !(self.has_types && name == "type");
            let is_id = name == "id" && self.targets.contains_key(&*value);
            if !is_of_encoding && !is_id && key.as_namespace_binding().is_none() {
                let quote = if value.contains('"') { "'" } else { "\"" };
                text.extend([" ", key.into_inner(), "=", quote, &*value, quote]);
            }
        }
        text
    }
}

fn dangling_reference_error() -> Fault {
    let fault = Fault::new(INCOMPLETE, "a reference in the response has no target, or more than one");
    fault.expected("one element with that `id` for each `href`").hint("ask the operator of the service")
}
