//! Renders the HTML API reference: all operations with example bodies, all schemas with their fields, and all errors.

use std::fmt::Write;

use quick_xml::escape::escape;
use serde_json::Value;

use super::{
    KINDS, OPERATIONS,
    bodies::{self, Bodies, Content},
};

const HEAD: &str = "<!doctype html><html lang=\"zh-CN\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
<title>civilhub 对接单位接口 partner API</title><style>body{font:15px/1.55 system-ui,sans-serif;margin:2rem auto;max-width:64rem;padding:0 1rem;color:#1b1f24}\
table{border-collapse:collapse;width:100%;margin:.5rem 0 1.5rem}th,td{padding:.25rem .6rem;border-bottom:1px solid #d5d9de;text-align:left;vertical-align:top}\
code,pre{background:#f3f5f7;border-radius:4px;padding:.1rem .3rem}pre{padding:.6rem;overflow-x:auto;white-space:pre-wrap}\
h2,h3{font-size:1.05rem;margin:1.6rem 0 .3rem}.m{display:inline-block;min-width:4.5em;font-weight:700;color:#0b5cad}</style></head><body>\
<h1>civilhub 对接单位接口 <small>partner API</small></h1>\
<p>Requests are signed after RFC 9421 over <code>@method</code>, <code>@target-uri</code> and <code>content-digest</code>, with <code>created</code>, \
<code>nonce</code> and <code>keyid</code> (<code>partner/serial</code>). Every POST carries an <code>Idempotency-Key</code>. \
The machine-readable description is <a href=\"/v1/openapi.json\">/v1/openapi.json</a>.</p>";

pub(super) fn page() -> String {
    let (mut page, shapes) = (HEAD.to_owned(), bodies::components());
    for operation in OPERATIONS {
        let (path, en) = (escape(operation.path), escape(operation.en));
        let _ = write!(page, "<h2 id=\"{}\"><span class=\"m\">{}</span><code>{path}</code></h2>", operation.id, operation.method);
        let signed = if operation.signed { "" } else { " No signature needed. 无需签名。" };
        let Bodies { request, response } = bodies::of(operation);
        let (media, response) = match response {
            Content::Empty => ("", None),
            Content::Text(media) => (media, None),
            Content::Json(component) => ("", Some(component)),
        };
        let _ = write!(page, "<p>{en}. {}。{signed} → {} {media}</p>", operation.zh, operation.status);
        for (label, component) in [("请求 Body", request), ("应答 Answer", response)] {
            if let Some(name) = component.map(|component| component.name) {
                let example = serde_json::to_string_pretty(&shapes[&*name]["example"]).unwrap_or_default();
                let _ = write!(page, "<p>{label}: {}</p><pre>{}</pre>", link(&name), escape(example));
            }
        }
    }
    page.push_str("<h2>数据结构 Shapes</h2>");
    for (name, shape) in shapes.as_object().into_iter().flatten() {
        fields(&mut page, name, shape);
    }
    errors(&mut page);
    page.push_str("</body></html>");
    page
}

fn link(name: &str) -> String {
    format!("<a href=\"#{name}\">{name}</a>")
}

fn fields(page: &mut String, name: &str, shape: &Value) {
    let text = |shape: &Value| escape(shape["description"].as_str().unwrap_or_default()).into_owned();
    let _ = write!(page, "<h3 id=\"{name}\">{name}</h3><p>{}</p><table>", text(shape));
    let needed = |field: &str| shape["required"].as_array().is_some_and(|all| all.iter().any(|one| one == field));
    for (field, of) in shape["properties"].as_object().into_iter().flatten() {
        let must = if needed(field) { " *" } else { "" };
        let _ = write!(page, "<tr><td><code>{field}</code>{must}</td><td>{}</td><td>{}</td></tr>", kind(of), text(of));
    }
    if shape.get("properties").is_none() {
        let _ = write!(page, "<tr><td>{}</td></tr>", kind(shape));
    }
    page.push_str("</table>");
}

/// Renders the type of a field, given as its JSON Schema `shape`, as short HTML for the API reference.
fn kind(shape: &Value) -> String {
    if let Some(name) = shape["$ref"].as_str().and_then(|name| name.rsplit('/').next()) {
        return link(name);
    }
    let list = |all: &Value, word: fn(&Value) -> String| {
        all.as_array().map(|all| all.iter().map(word).collect::<Vec<_>>().join(" | ")).unwrap_or_default()
    };
    let plain = |word: &Value| escape(word.as_str().map_or_else(|| word.to_string(), str::to_owned)).into_owned();
    if shape["anyOf"].is_array() {
        return list(&shape["anyOf"], kind);
    }
    if shape["enum"].is_array() {
        return list(&shape["enum"], plain);
    }
    if shape["items"].is_object() {
        return format!("[{}]", kind(&shape["items"]));
    }
    let word = if shape["type"].is_array() { list(&shape["type"], plain) } else { plain(&shape["type"]) };
    shape["format"].as_str().map_or_else(|| word.clone(), |format| format!("{word} ({format})"))
}

fn errors(page: &mut String) {
    page.push_str("<h2>错误 Errors</h2><table><tr><th>code</th><th>status</th><th>message</th><th>hint</th></tr>");
    for kind in KINDS {
        let (en, hint) = (escape(kind.en), escape(kind.hint));
        let _ = write!(
            page,
            "<tr id=\"{0}\"><td>{0}</td><td>{1}</td><td>{en}<br>{2}</td><td>{hint}</td></tr>",
            kind.code,
            kind.status.as_u16(),
            kind.zh
        );
    }
    page.push_str("</table>");
}
