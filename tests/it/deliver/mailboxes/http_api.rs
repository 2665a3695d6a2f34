//! The mailbox over HTTP.

use std::{sync::Arc, time::Duration};

use axum::Router;
use db::{Backend, Store};
use dispatcher::mailbox::routes;
use model::agreements::{Agreements, keys::AgreementKeys};
use serde_json::{Value, json};
use settings::keys::Keys;
use tokio::net::TcpListener;

use super::{boxes, new_partner, stores};
use crate::support::http;

async fn api(store: &Store, partner: &str, agreements: Agreements) -> String {
    let mut tokens = routes::Tokens::default();
    tokens.insert(partner, "old-token");
    // SHA-256 of `next-token`.
    let hash = hex::encode(<sha2::Sha256 as sha2::Digest>::digest(b"next-token"));
    tokens.insert(partner, &format!("sha256:{hash}"));
    let app: Router = routes::routes(boxes(store), tokens, Arc::new(agreements));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/v1/mailbox", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, app).await });
    url
}

#[tokio::test]
async fn a_partner_fetches_and_acknowledges_over_http() {
    for (store, _dir) in stores().await {
        let (partner, batch) = new_partner(5);
        boxes(&store).append(&partner, &batch, 100).await.unwrap();
        let url = api(&store, &partner, Agreements::default()).await;
        let http = http::builder().timeout(Duration::from_secs(10)).build().unwrap();
        let get = async |path: &str, token: &str| {
            let response = http.get(format!("{url}/{path}")).bearer_auth(token).send().await.unwrap();
            let kind = response.headers()["content-type"].to_str().unwrap().to_owned();
            (response.status().as_u16(), kind, response.json::<Value>().await.unwrap())
        };
        let (status, _, page) = get(&format!("{partner}/events?limit=3"), "old-token").await;
        assert_eq!((status, &page["next"], &page["more"]), (200, &json!(3), &json!(true)));
        assert_eq!(page["events"][0]["event"]["deliveryid"], json!(batch[0].id.as_str()));
        let (_, _, page) = get(&format!("{partner}/events?after=3"), "next-token").await;
        assert_eq!((page["events"].as_array().unwrap().len(), &page["next"], &page["more"]), (2, &json!(5), &json!(false)));
        let ack = async |body: &str| {
            let request = http.post(format!("{url}/{partner}/ack")).bearer_auth("old-token").body(body.to_owned());
            let response = request.send().await.unwrap();
            (response.status().as_u16(), response.text().await.unwrap())
        };
        assert_eq!(ack(r#"{"cursor": 3}"#).await, (200, r#"{"acknowledged":3}"#.to_owned()));
        assert_eq!(get(&format!("{partner}/events"), "old-token").await.2["events"][0]["cursor"], json!(4));
        for (body, status, code) in [
            (r#"{"cursor": 99}"#, 409, "CH-6043"),
            (r#"{"cursor": "3"}"#, 400, "CH-6042"),
            (r#"{"cursor": 3, "x": 1}"#, 400, "CH-6042"),
            ("", 400, "CH-6042"),
        ] {
            let (got, text) = ack(body).await;
            assert!(got == status && text.contains(code), "{body}: {got} {text}");
        }
        let (status, text) = ack(&"x".repeat(10_000)).await;
        assert!(status == 413 && text.contains("CH-6042"), "{status} {text}");
        for (path, token, status, code) in [
            (format!("{partner}/events"), "wrong", 401, "CH-6041"),
            (format!("{partner}/events"), "", 401, "CH-6041"),
            ("nobody/events".to_owned(), "old-token", 401, "CH-6041"),
            (format!("{partner}/events?after=-1"), "old-token", 400, "CH-6042"),
            (format!("{partner}/events?limit=0"), "old-token", 400, "CH-6042"),
            (format!("{partner}/events?form=3"), "old-token", 400, "CH-6042"),
        ] {
            let (got, kind, problem) = get(&path, token).await;
            assert_eq!((got, kind.as_str(), &problem["code"]), (status, "application/problem+json", &json!(code)), "{path}");
        }
    }
}

/// Returning an empty page would let the partner acknowledge entries that a renewed agreement should deliver.
#[tokio::test]
async fn entries_under_an_expired_agreement_are_not_silently_skipped() {
    let ((store, _dir), dir) = (stores().await.remove(0), tempfile::tempdir().unwrap());
    let (partner, batch) = new_partner(2);
    boxes(&store).append(&partner, &batch, 100).await.unwrap();
    let agreement = |dataset: &str, to: &str| {
        format!(
            "[[agreement]]\nid = \"{dataset}\"\ndataset = \"{dataset}\"\npurpose = \"test\"\nlegal_basis = \"x\"\nvalid_from = \"2017-07-01\"\n\
             valid_to = \"{to}\"\ndivisions = [\"22\"]\n[agreement.fields]\nname = \"plain\"\n"
        )
    };
    let ended = agreement(batch[0].event.dataset_name(), "2018-01-01");
    for (more, status, withheld) in [(String::new(), 403, Value::Null), (agreement("other", "2099-12-31"), 200, json!([1, 2]))] {
        let text = format!("slug = \"{partner}\"\nname = \"x\"\n[transport]\nkind = \"mailbox\"\n{ended}{more}");
        std::fs::write(dir.path().join(format!("{partner}.toml")), text).unwrap();
        let url = api(&store, &partner, Agreements::load(dir.path(), &AgreementKeys::new([7; 32])).unwrap()).await;
        let response = http::client().get(format!("{url}/{partner}/events")).bearer_auth("old-token").send().await.unwrap();
        assert_eq!((response.status().as_u16(), &response.json::<Value>().await.unwrap()["withheld"]), (status, &withheld));
    }
}

#[tokio::test]
async fn damaged_entry_does_not_block_the_mailbox() {
    for backend in [Backend::Sqlite, Backend::Postgres] {
        let db = crate::store::Db::new(backend).await;
        let (store, (partner, batch), keys) = (db.open().await, new_partner(3), Keys::dry_run());
        boxes(&store).append(&partner, &batch, 9).await.unwrap();
        let copy = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body, turn) \
                    SELECT delivery_id, partner, '', at, body, 0 FROM mailbox WHERE cursor = 1";
        store.write(copy, &[]).await.unwrap();
        // Date them in the future so that they count as recent however long the test takes.
        store.write("UPDATE mailbox SET body = 'damaged', at = at + 3600000 WHERE cursor < 3", &[]).await.unwrap();
        let is_read = async || boxes(&store).read(&partner, 0, 9).await.is_ok();
        crate::support::process::runs_with(&store, &keys).await;
        assert!(!is_read().await, "a process with newer keys may not have sent a heartbeat yet");
        store.write("UPDATE mailbox SET at = 1", &[]).await.unwrap();
        let url = api(&store, &partner, Agreements::default()).await;
        let response = http::client().get(format!("{url}/{partner}/events")).bearer_auth("old-token").send().await.unwrap();
        let page: Value = response.json().await.unwrap();
        assert_eq!((&page["withheld"], &page["damaged"], &page["next"]), (&json!([2]), &json!([2]), &json!(3)));
        let shown = [0, 1].map(|index| page["events"][index]["event"]["deliveryid"].as_str().unwrap());
        assert_eq!(shown, [batch[0].id.as_str(), batch[2].id.as_str()]);
        assert!(telemetry::text().unwrap().contains(r#"civilhub_dead_letters_total{code="CH-6052",stage="deliver"}"#));
        crate::support::process::runs_with(&store, &keys.next().unwrap()).await;
        assert!(!is_read().await, "newer keys may open it");
    }
}
