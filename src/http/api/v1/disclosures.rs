//! `/v1/disclosures`: today's public notices as a paginated JSON Feed (jsonfeed.org, version 1.1). No authentication is
//! needed.

use axum::{
    extract::{RawQuery, State},
    http::header,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

use super::{
    Api, page,
    problem::{PARAMETER, Problem},
};
use disaster::{pad_division_code, stem};
use disclosure::{Notice, NoticeItem};
use model::{china::division, clock};

/// Handles `GET /v1/disclosures`: returns one page of the notices that are on display today.
pub async fn list(State(api): State<Api>, RawQuery(query): RawQuery) -> Result<Response, Problem> {
    let params = page::notices(query.as_deref())?;
    let wrong = || Problem::from(PARAMETER).at("/query/division").detail("a division code of 2 to 12 digits");
    let prefix = match params.division.as_str() {
        "" => "22".to_owned(),
        code => stem(&division::normalise(&pad_division_code(code)).map_err(|_| wrong())?).to_owned(),
    };
    let after = (params.after.0.as_str(), params.after.1.as_str());
    let limit = i64::from(params.limit);
    let _permit = server::export_limit::NOTICES.acquire().await;
    // Fetch one extra row to detect a next page. Only today's notices are served, never expired ones.
    let hub = &api.hub;
    let mut notices = disclosure::current_notices(&hub.store, &hub.keys, clock::today(), &prefix, after, limit + 1).await?;
    let more = notices.len() > params.limit as usize;
    notices.truncate(params.limit as usize);
    let next = notices.last().filter(|_| more).map(|last| {
        let cursor = page::notice_cursor(&last.division, &last.id);
        format!("/v1/disclosures?division={}&limit={}&after={cursor}", params.division, params.limit)
    });
    let mut feed = json!({
        "version": "https://jsonfeed.org/version/1.1",
        "title": "吉林省民政救助公开公示",
        "language": "zh-CN",
        "items": notices.iter().map(entry).collect::<Vec<_>>(),
    });
    if let Some(next) = next {
        feed["next_url"] = json!(next);
    }
    // Caches must revalidate, because a notice must disappear on the day after its display period ends.
    let headers = [(header::CONTENT_TYPE, "application/feed+json"), (header::CACHE_CONTROL, "public, no-cache")];
    Ok((headers, feed.to_string()).into_response())
}

fn entry(notice: &Notice) -> Value {
    let lines: Vec<String> = notice.items.iter().map(line).collect();
    json!({
        "id": notice.id,
        "title": notice.title,
        "date_published": format!("{}T00:00:00+08:00", notice.from),
        "content_text": if lines.is_empty() { notice.title.clone() } else { lines.join("\n") },
        "_notice": notice,
    })
}

fn line(item: &NoticeItem) -> String {
    let income = item.per_capita_income.as_ref().map_or_else(String::new, |income| format!("，人均月收入{income}元"));
    format!("{}，保障{}人{income}，月保障金额{}元", item.head_name, item.covered_count, item.amount_month)
}
