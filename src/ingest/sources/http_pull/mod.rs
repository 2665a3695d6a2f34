//! The HTTP pull source: polls paged JSON by last-modified time. See [`super::web::sweep`] for how pages are read.
//!
//! A record with invalid JSON (a lone surrogate, a duplicate name) or a page that is not JSON does not affect the others. It
//! becomes a dead letter with its location, and the sweep is repeated until the server has fixed it.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;

use super::{
    ObjectOptions, Source, Sources, build_per_object,
    login_backoff::Account,
    secrets, source_options,
    watermark::WatermarkFormat,
    web::{
        client::{Client, RetryingClient, is_auth_failure, parse_http_url, token::AuthOptions},
        plan::PagingPlan,
        sweep::Sweep,
    },
};
use crate::load::LoadConfig;
use errors::Fault;
use formats::options;
use model::event::System;

mod chain;
mod endpoint;
mod link;
pub mod live;
mod pages;
mod response;

pub use response::rows_of;

use endpoint::{Endpoint, validate_paging_options};
use pages::JsonPages;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    base: String,
    timeout: Option<String>,
    token: Option<String>,
    token_header: Option<String>,
    token_url: Option<String>,
    client_id: Option<String>,
    client_secret: Option<String>,
    client_auth: Option<String>,
    scope: Option<String>,
}

/// Creates the HTTP pull sources of one system, one per source object (polled endpoint). `env` supplies the variables in paths.
/// In the options below, defaults are in parentheses.
///
/// - Source: `base` (a URL) and `timeout` (`60s`).
/// - Fixed token: `token` and `token_header` (`authorization`, with `Bearer`).
/// - Token endpoint: `token_url`, `client_id`, `client_secret`, `client_auth` (`basic` or `body`) and `scope`.
/// - Object: `path`, `items` (JSON pointer to the array), `updated` (a field), `updated_format`, `overlap` (`5m`), `code` and
///   `good`.
/// - Parameter names: `page` or `offset`, `size` and `since`.
/// - Paging: `page_size` (100), `first_page` (1), `first_offset` (0), `total` (a JSON pointer), `ends_short` and `link`.
/// - Cursors: `cursor`, `next` and `expired`.
///
/// # Errors
/// Returns an error for each unknown or invalid option.
pub fn open(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    env: &BTreeMap<String, String>,
) -> Result<Sources, Vec<Fault>> {
    let given: Options = source_options(source)?;
    let base = parse_http_url("base", &given.base).map_err(|fault| vec![fault])?;
    let transport = RetryingClient::new(system.as_str(), given.timeout.as_deref()).map_err(|fault| vec![fault])?;
    let has_login = given.token.is_some() || base.password().is_some();
    let auth = AuthOptions {
        token: given.token,
        token_header: given.token_header,
        token_url: given.token_url,
        client_id: given.client_id,
        client_secret: given.client_secret,
        client_auth: given.client_auth,
        scope: given.scope,
    };
    let client = Client::new(transport, auth.into_auth().map_err(|fault| vec![fault])?);
    let made = build_per_object(objects, |object| {
        let mut table = object.source_specific();
        let loads = LoadConfig::of_table(&object.name, &mut table)?;
        let endpoint: Endpoint = options::read(&table)?;
        let mut faults = Vec::new();
        // Errors and logs show the path with its variables unexpanded, because a variable may hold a token.
        let expanded = secrets::try_expand(&endpoint.path, env);
        if expanded.is_none() {
            tracing::warn!(system = %system, object = %object.name, "`path` refers to a variable that is not set, so it is sent unexpanded");
        }
        let path = expanded.as_deref().unwrap_or(&endpoint.path);
        let url = base.join(path).ok().filter(|url| url.origin() == base.origin());
        if url.is_none() {
            faults.push(options::invalid_option("path", "must be a path below `base`"));
        }
        let overlap = PagingPlan::check(endpoint.overlap.as_deref(), endpoint.page_size, &object.key, &mut faults);
        validate_paging_options(&endpoint, &mut faults);
        if endpoint.updated_format.is_some_and(|kind| kind.is_counter() || kind == WatermarkFormat::Text) {
            faults.push(
                options::invalid_option("updated_format", "is not a time format").expected("`unix`, `unix_ms` or `timestamp`"),
            );
        }
        let (true, Some(url)) = (faults.is_empty(), url) else { return Err(faults) };
        // Identify the account by the expanded path, so that a corrected token is tried at once.
        let mut filled = object.clone();
        filled.options.insert("path".to_owned(), path.into());
        let account = (has_login || path != endpoint.path).then(|| Account::for_request_auth(source, &filled, is_auth_failure));
        let plan = PagingPlan { loads, ..plan(system, object, &endpoint, overlap) };
        Ok(Sweep::new(plan, JsonPages::new(endpoint, url, client.clone())).with_account(account))
    })?;
    Ok(made.into_iter().map(|(name, source)| (name, Box::new(source) as Box<dyn Source>)).collect())
}

fn plan(system: &System, object: &ObjectOptions, endpoint: &Endpoint, overlap: i64) -> PagingPlan {
    PagingPlan {
        system: system.clone(),
        object: object.name.clone(),
        key: object.key.clone(),
        updated: endpoint.updated.clone(),
        overlap,
        page_size: endpoint.page_size,
        first_page: endpoint.first_page,
        ends_short: endpoint.ends_short,
        cursor: endpoint.cursor.is_some(),
        shown: endpoint.path.clone(),
        pointer: Some(endpoint.items.clone()),
        kind: endpoint.updated_format,
        start: None,
        query_options: json!([
            endpoint.items,
            endpoint.since,
            object.options.get("updated_format").and_then(toml::Value::as_str)
        ]),
        loads: None,
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader, Write},
        net::TcpListener,
        sync::mpsc,
    };

    use super::*;

    /// It must not wait for the backoff of the wrong token.
    #[tokio::test]
    async fn a_corrected_token_in_a_path_is_tried_at_once() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, (sender, requests)) = (listener.local_addr().unwrap(), mpsc::channel());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map(Result::unwrap) {
                let mut lines = BufReader::new(stream.try_clone().unwrap()).lines().map(Result::unwrap);
                while !lines.next().unwrap().is_empty() {}
                sender.send(()).unwrap();
                stream.write_all(b"HTTP/1.1 401 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").unwrap();
            }
        });
        let source = toml::from_str(&format!("base = 'http://{address}'")).unwrap();
        let options = toml::from_str("path = '/list?key=${LIST_KEY}'\nupdated = 'at'").unwrap();
        let objects = [ObjectOptions { name: "a".to_owned(), key: vec!["no".to_owned()], options }];
        for (key, is_tried) in [("wrong", true), ("wrong", false), ("corrected", true)] {
            let env = BTreeMap::from([("LIST_KEY".to_owned(), key.to_owned())]);
            let (_, mut list) = open(&"shelter".into(), &source, &objects, &env).unwrap().remove(0);
            assert!(list.read(&crate::Position::default(), 10).await.is_err());
            assert_eq!(requests.try_iter().count() > 0, is_tried, "{key}");
        }
    }

    /// A server's own `${…}` must not be mistaken for a missing secret.
    #[test]
    fn path_may_contain_text_that_looks_like_a_variable() {
        let source = toml::from_str("base = 'http://127.0.0.1'").unwrap();
        let options = toml::from_str("path = '/list?$top=5&unit=${hub.no.such}'\nupdated = 'at'").unwrap();
        let object = ObjectOptions { name: "a".to_owned(), key: vec!["no".to_owned()], options };
        assert_eq!(open(&"shelter".into(), &source, &[object], &BTreeMap::new()).err(), None);
    }
}
