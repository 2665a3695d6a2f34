//! `/v1/deliveries`: lists the caller's deliveries with their receipts, lists undelivered items, and resends a delivery.

use axum::{
    Extension, Json,
    extract::{Path, RawQuery, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

use super::{
    Api, Caller, format_time,
    idempotency::IdempotentRequest,
    page,
    problem::{CONFLICT, NOT_FOUND, Problem},
    queries, undelivered,
};
use db::{Arg, Row};
use model::clock;

const COLUMNS: &str = "SELECT receipt.delivery_id, receipt.at, receipt.receipt, partner_sent.dataset FROM receipt \
                       LEFT JOIN partner_sent ON partner_sent.delivery_id = receipt.delivery_id";
const PAGE: &str = "WHERE receipt.subscription = $1 AND (receipt.at, receipt.delivery_id) > ($2, $3) AND receipt.at < $4 \
                    ORDER BY receipt.at, receipt.delivery_id LIMIT $5";
const EARLIER_RESENDS: &str = "SELECT r.id FROM partner_resend r WHERE r.id = $1";

/// Handles `GET /v1/deliveries`: lists completed deliveries, oldest first, or undelivered ones if `state` is given.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let (page, state) = page::page_and(query.as_deref(), "state")?;
    if let Some(state) = state {
        return Ok(Json(undelivered::list(&api, &caller, &state, &page).await?).into_response());
    }
    // Use a single lower bound. Given two, the database may start every page's scan at the earlier one.
    let first = (page.from.unwrap_or(i64::MIN), String::new());
    let (at, id) = page.after.filter(|after| *after > first).unwrap_or(first);
    let args: [Arg; 5] = [
        caller.partner.as_str().into(),
        at.into(),
        id.into(),
        page.to.unwrap_or(i64::MAX).into(),
        (i64::from(page.limit) + 1).into(),
    ];
    let rows = api.hub.store.read(&format!("{COLUMNS} {PAGE}"), &args).await?;
    let (shown, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.int(1), &last.text(0)));
    let deliveries: Vec<Value> = shown.iter().map(delivery).collect();
    Ok(Json(json!({ "deliveries": deliveries, "next": next })).into_response())
}

fn delivery(row: &Row) -> Value {
    let dataset = row.optional_text(3);
    json!({
        "id": row.text(0),
        "delivered_at": format_time(row.int(1)),
        "receipt": row.text(2),
        "dataset": dataset,
        "resendable": dataset.is_some(),
    })
}

async fn receipt(api: &Api, caller: &Caller, id: &str) -> Result<Option<Row>, db::Error> {
    let sql = format!("{COLUMNS} WHERE receipt.subscription = $1 AND receipt.delivery_id = $2");
    Ok(api.hub.store.read(&sql, &[caller.partner.as_str().into(), id.into()]).await?.pop())
}

fn unknown() -> Problem {
    Problem::from(NOT_FOUND).detail("no such delivery, or it is so old that only its day's bill lists it")
}

/// Handles `GET /v1/deliveries/{id}`: returns a delivery with one page of its resend requests.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let page = page::nested_page(query.as_deref())?;
    let mut response = match receipt(&api, &caller, &id).await? {
        Some(row) => delivery(&row),
        // A delivery that never succeeded has no receipt.
        None => undelivered::show(&api, &caller, &id).await?.ok_or_else(unknown)?,
    };
    let sql = "SELECT id, state, at FROM partner_resend WHERE partner = $1 AND delivery_id = $2 AND (at, id) > ($3, $4) \
               ORDER BY at, id LIMIT $5";
    let (at, resend) = page.after.unwrap_or_default();
    let args: [Arg; 5] =
        [caller.partner.as_str().into(), id.into(), at.into(), resend.into(), (i64::from(page.limit) + 1).into()];
    let rows = api.hub.store.read(sql, &args).await?;
    let (rows, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.int(2), &last.text(0)));
    let resends: Vec<Value> =
        rows.iter().map(|row| json!({ "id": row.text(0), "state": row.text(1), "asked_at": format_time(row.int(2)) })).collect();
    response["resends"] = Value::Array(resends);
    response["next"] = json!(next);
    Ok(Json(response).into_response())
}

/// Handles `POST /v1/deliveries/{id}/resend`: schedules a delivery to be sent again.
pub async fn resend(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Extension(request): Extension<IdempotentRequest>,
) -> Result<Response, Problem> {
    let resend = request.resend_id(&api.hub.store, "rs", EARLIER_RESENDS, &[]).await?;
    let accepted =
        |id: &str| (StatusCode::ACCEPTED, Json(json!({ "id": resend, "delivery": id, "state": "open" }))).into_response();
    let Some(row) = receipt(&api, &caller, &id).await? else {
        // Failed deliveries and verification queries have no receipt.
        let is_sent =
            undelivered::replay(&api, &caller, &id).await? || queries::resend_query(&api, &caller, &id, &resend).await?;
        return if is_sent { Ok(accepted(&id)) } else { Err(unknown()) };
    };
    if row.optional_text(3).is_none() {
        return Err(Problem::from(CONFLICT).detail("the copy of this delivery has expired"));
    }
    let sql =
        "INSERT INTO partner_resend (id, partner, delivery_id, state, at) VALUES ($1, $2, $3, 'open', $4) ON CONFLICT DO NOTHING";
    let args = [resend.as_str().into(), caller.partner.as_str().into(), id.as_str().into(), clock::millis().into()];
    api.hub.store.write(sql, &args).await?;
    Ok(accepted(&id))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A page must use the index, and not scan the receipts of all partners and years.
    #[tokio::test]
    async fn page_query_seeks_to_the_cursor() {
        let dir = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(dir.path()).await.unwrap();
        let args = ["bank".into(), 1.into(), "".into(), 2.into(), 100.into()];
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {COLUMNS} {PAGE}"), &args).await.unwrap();
        let plan: String = plan.iter().map(|row| row.text(3)).collect();
        assert!(plan.contains("(at,delivery_id)>(?,?)") && !plan.contains("TEMP B-TREE"), "{plan}");
    }

    /// The resend row outlives the stored response. Reusing its ID would report "open" and send nothing.
    #[tokio::test]
    async fn same_resend_request_days_later_gets_a_new_id() {
        let dir = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(dir.path()).await.unwrap();
        let request = IdempotentRequest::new("bank", "resend-1", "/v1/deliveries/1/resend", b"");
        let id = async || request.resend_id(&store, "rs", EARLIER_RESENDS, &[]).await.unwrap();
        for days in [5, 2] {
            let first = id().await;
            let sql = "INSERT INTO partner_resend (id, partner, delivery_id, state, at) VALUES ($1, 'bank', '1', 'sent', $2)";
            store.write(sql, &[first.as_str().into(), clock::millis().into()]).await.unwrap();
            assert_eq!(id().await, first, "a repeat after a crash");
            let sql = "UPDATE partner_resend SET at = at - $2 WHERE id = $1";
            store.write(sql, &[first.as_str().into(), (days * clock::DAY_MS).into()]).await.unwrap();
            assert_ne!(id().await, first);
        }
    }
}
