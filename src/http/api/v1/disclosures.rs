//! `/v1/disclosures`: today's public notices as a paginated JSON Feed (jsonfeed.org, version 1.1). No authentication is
//! needed.

use axum::{
    extract::{RawQuery, State},
    http::header,
};

use super::{
    Api, Reply, page,
    problem::{PARAMETER, Problem},
    wire,
};
use disaster::{pad_division_code, stem};
use disclosure::{Notice, NoticeItem};
use model::{china::division, clock};

/// Handles `GET /v1/disclosures`: returns one page of the public notices about assistance recipients that are on display today,
/// as a JSON Feed.
pub async fn list(State(api): State<Api>, RawQuery(query): RawQuery) -> Result<Reply<wire::Feed>, Problem> {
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
    let feed = wire::Feed {
        version: "https://jsonfeed.org/version/1.1".to_owned(),
        title: "吉林省民政救助公开公示".to_owned(),
        language: "zh-CN".to_owned(),
        items: notices.into_iter().map(entry).collect(),
        next_url: next,
    };
    // Caches must revalidate, because a notice must disappear on the day after its display period ends.
    Ok(Reply::ok(feed).header(header::CONTENT_TYPE, "application/feed+json").header(header::CACHE_CONTROL, "public, no-cache"))
}

fn entry(notice: Notice) -> wire::FeedItem {
    let Notice { id, kind, division, title, from, to, hotline, items } = notice;
    let lines: Vec<String> = items.iter().map(line).collect();
    let item = |item: NoticeItem| wire::NoticeItem {
        head_name: item.head_name,
        covered_count: item.covered_count,
        per_capita_income: item.per_capita_income.map(wire::Money),
        amount_month: wire::Money(item.amount_month),
    };
    wire::FeedItem {
        id: id.clone(),
        title: title.clone(),
        date_published: format!("{from}T00:00:00+08:00"),
        content_text: if lines.is_empty() { title.clone() } else { lines.join("\n") },
        notice: wire::Notice { id, kind, division, title, from, to, hotline, items: items.into_iter().map(item).collect() },
    }
}

fn line(item: &NoticeItem) -> String {
    let income = item.per_capita_income.as_ref().map_or_else(String::new, |income| format!("，人均月收入{income}元"));
    format!("{}，保障{}人{income}，月保障金额{}元", item.head_name, item.covered_count, item.amount_month)
}
