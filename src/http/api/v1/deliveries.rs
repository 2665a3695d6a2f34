//! `/v1/deliveries`: lists the caller's deliveries with their receipts, lists undelivered items, and resends a delivery.

use axum::{
    Extension,
    extract::{Path, RawQuery, State},
    http::StatusCode,
};

use super::{
    Api, Caller, Reply, format_time,
    idempotency::IdempotentRequest,
    page,
    problem::{CONFLICT, NOT_FOUND, Problem},
    queries, undelivered, wire,
};
use crate::repository::{self, Receipt};
use redelivery::repository::{ResendSummary, has_resend_before, request_resend, resends_of_delivery};

/// Handles `GET /v1/deliveries`: returns one page of the completed deliveries to the calling partner, oldest first. With the
/// `state` parameter, lists the undelivered items in that state instead.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::DeliveryList>, Problem> {
    let (page, state) = page::page_and(query.as_deref(), "state")?;
    if let Some(state) = state {
        return Ok(Reply::ok(undelivered::list(&api, &caller, &state, &page).await?));
    }
    // Use a single lower bound. Given two, the database may start every page's scan at the earlier one.
    let first = (page.from.unwrap_or(i64::MIN), String::new());
    let (at, id) = page.after.clone().filter(|after| *after > first).unwrap_or(first);
    let to = page.to.unwrap_or(i64::MAX);
    let rows = repository::list_receipts(&api.hub.store, &caller.partner, at, &id, to, page.rows_to_load()).await?;
    let (shown, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.delivered_at, &last.delivery_id));
    Ok(Reply::ok(wire::DeliveryList { deliveries: shown.iter().map(delivery).collect(), next, queued: None }))
}

fn delivery(receipt: &Receipt) -> wire::Delivery {
    wire::Delivery {
        id: receipt.delivery_id.clone(),
        delivered_at: format_time(receipt.delivered_at),
        receipt: Some(receipt.receipt.clone()),
        dataset: Some(receipt.dataset.clone()),
        resendable: receipt.dataset.is_some(),
        ..wire::Delivery::default()
    }
}

fn unknown() -> Problem {
    Problem::from(NOT_FOUND).detail("no such delivery, or it is so old that only its day's bill lists it")
}

/// Handles `GET /v1/deliveries/{id}`: returns a completed or failed delivery to the calling partner, with one page of the
/// requests to resend it.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::Delivery>, Problem> {
    let page = page::nested_page(query.as_deref())?;
    let mut response = match repository::find_receipt(&api.hub.store, &caller.partner, &id).await? {
        Some(row) => delivery(&row),
        // A delivery that never succeeded has no receipt.
        None => undelivered::show(&api, &caller, &id).await?.ok_or_else(unknown)?,
    };
    let limit = page.rows_to_load();
    let (after_at, after_id) = page.after.unwrap_or_default();
    let rows = resends_of_delivery(&api.hub.store, &caller.partner, &id, after_at, &after_id, limit).await?;
    let (rows, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.requested_at, &last.id));
    let line = |resend: &ResendSummary| wire::ResendLine {
        id: resend.id.clone(),
        state: resend.state.clone(),
        asked_at: format_time(resend.requested_at),
    };
    response.resends = Some(rows.iter().map(line).collect());
    response.next = Some(next);
    Ok(Reply::ok(response))
}

async fn resend_id(store: &db::Store, request: &IdempotentRequest) -> Result<String, db::Error> {
    request.resend_id("rs", |id, before| async move { has_resend_before(store, &id, before).await }).await
}

/// Handles `POST /v1/deliveries/{id}/resend`: schedules a completed delivery, a failed delivery or a verification query to be
/// sent to the calling partner again. Responds with a conflict if the stored copy of a completed delivery has expired.
pub async fn resend(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Extension(request): Extension<IdempotentRequest>,
) -> Result<Reply<wire::Resend>, Problem> {
    let resend = resend_id(&api.hub.store, &request).await?;
    let accepted = |id: &str| {
        Reply::new(StatusCode::ACCEPTED, wire::Resend { id: resend.clone(), delivery: id.to_owned(), state: "open".to_owned() })
    };
    let Some(row) = repository::find_receipt(&api.hub.store, &caller.partner, &id).await? else {
        // Failed deliveries and verification queries have no receipt.
        let is_sent =
            undelivered::replay(&api, &caller, &id).await? || queries::resend_query(&api, &caller, &id, &resend).await?;
        return if is_sent { Ok(accepted(&id)) } else { Err(unknown()) };
    };
    if row.dataset.is_none() {
        return Err(Problem::from(CONFLICT).detail("the copy of this delivery has expired"));
    }
    request_resend(&api.hub.store, &resend, &caller.partner, &id).await?;
    Ok(accepted(&id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::clock;

    /// The resend row outlives the stored response. Reusing its ID would report "open" and send nothing.
    #[tokio::test]
    async fn same_resend_request_days_later_gets_a_new_id() {
        let dir = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(dir.path()).await.unwrap();
        let request = IdempotentRequest::new("bank", "resend-1", "/v1/deliveries/1/resend", b"");
        let id = async || resend_id(&store, &request).await.unwrap();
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
