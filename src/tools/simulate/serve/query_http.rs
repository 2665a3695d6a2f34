//! Simulated banks that answer queries over HTTP, in JSON or XML.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use axum::{
    Router,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::post,
};
use quick_xml::escape::partial_escape;
use serde_json::{Value, json};

use super::mock_banks::{Bank, BankProtocol, BankResponse};

/// Starts a simulated bank that answers asset queries over HTTP on a free loopback port, and returns the URL to post queries
/// to.
pub(super) async fn start(bank: Arc<Bank>) -> std::io::Result<String> {
    let app = Router::new().route("/query", post(query)).with_state(bank);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move { axum::serve(listener, app).await });
    Ok(format!("http://{address}/query"))
}

async fn query(State(bank): State<Arc<Bank>>, body: String) -> Response {
    let read = if bank.protocol == BankProtocol::Xml { from_xml(&body) } else { serde_json::from_str(&body).ok() };
    let learning = bank.behaviour.learning.load(Ordering::Relaxed);
    let refused = body.contains("<AssetRefusal>") || read.as_ref().is_some_and(|read: &Value| read["refused"].is_object());
    let query = match read {
        read if refused && learning => {
            let number = element(&body, "QueryNo").map(Value::from);
            number.or_else(|| Some(read?["query_no"].clone())).and_then(|number| bank.find_logged_query(&number))
        }
        // Outside `learning` mode, wrong answers are intentional and are not corrected.
        _ if refused => return StatusCode::NO_CONTENT.into_response(),
        read => read,
    };
    let Some(query) = query else { return StatusCode::BAD_REQUEST.into_response() };
    if bank.is_down() || bank.log_query(&query).is_err() {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    tokio::time::sleep(bank.delay()).await;
    let (name, number) = (&query["subject"]["name"], query["subject"]["id_number"].as_str().unwrap_or_default());
    if number.get(14..17) == Some("906") {
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
    let response = bank.respond(name.as_str().unwrap_or_default(), number);
    let (name, number, outcome, account) = match response {
        BankResponse::Unavailable => return StatusCode::SERVICE_UNAVAILABLE.into_response(),
        BankResponse::Reject => return StatusCode::UNPROCESSABLE_ENTITY.into_response(),
        BankResponse::Later => return StatusCode::ACCEPTED.into_response(),
        BankResponse::Malformed => return "hello".into_response(),
        BankResponse::Answer { name, number, outcome, account } => (name, number, outcome, account),
    };
    let tail = number.get(10..).unwrap_or_default();
    let accounts = account.map(|(currency, balance)| {
        let balance = if learning && !refused { "much".to_owned() } else { balance };
        json!({ "account_no": format!("62280000{tail}"), "account_type": "1", "account_status": "0", "currency": currency, "balance": balance, "wealth_value": "0.00" })
    });
    let answer = json!({ "query_no": query["query_no"], "subject": { "name": name, "id_type": query["subject"]["id_type"], "id_number": number },
        "outcome": outcome, "answers": accounts.into_iter().collect::<Vec<_>>() });
    let kind = if bank.protocol == BankProtocol::Xml { "application/xml" } else { "application/json" };
    let body = if bank.protocol == BankProtocol::Xml { to_xml(&answer) } else { answer.to_string() };
    ([(header::CONTENT_TYPE, kind)], body).into_response()
}

/// Returns the unescaped text between the first `<name>` and `</name>`.
fn element(text: &str, name: &str) -> Option<String> {
    let from = text.find(&format!("<{name}>"))? + name.len() + 2;
    let to = from + text[from..].find(&format!("</{name}>"))?;
    Some(text[from..to].replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&"))
}

fn from_xml(text: &str) -> Option<Value> {
    Some(json!({
        "query_no": element(text, "QueryNo")?,
        "subject": { "name": element(text, "Name")?, "id_type": element(text, "IdType")?, "id_number": element(text, "IdNumber")? },
        "as_of": element(text, "AsOf")?,
    }))
}

fn to_xml(answer: &Value) -> String {
    let one = |name: &str, value: &Value| {
        let text = partial_escape(value.as_str().unwrap_or_default());
        format!("<{name}>{text}</{name}>")
    };
    let subject = &answer["subject"];
    let account = |account: &Value| {
        let inner = [
            one("AccountNo", &account["account_no"]),
            one("AccountType", &account["account_type"]),
            one("AccountStatus", &account["account_status"]),
            one("Currency", &account["currency"]),
            one("Balance", &account["balance"]),
            one("WealthValue", &account["wealth_value"]),
        ];
        format!("<Account>{}</Account>", inner.concat())
    };
    let accounts: String = answer["answers"].as_array().into_iter().flatten().map(account).collect();
    let head = [
        one("QueryNo", &answer["query_no"]),
        one("Name", &subject["name"]),
        one("IdType", &subject["id_type"]),
        one("IdNumber", &subject["id_number"]),
        one("Outcome", &answer["outcome"]),
    ];
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?><AssetAnswer>{}{accounts}</AssetAnswer>", head.concat())
}
