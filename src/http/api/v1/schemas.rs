//! `/v1/schemas/…`: the schemas that `dataschema` points to. The requests are not signed, so that any validator can fetch them.

use axum::{
    extract::{Path, RawQuery, State},
    http::header,
};
use serde_json::Value;

use super::{
    Api, Reply, page,
    problem::{NOT_FOUND, Problem},
    wire,
};

/// Handles `GET /v1/schemas/{dataset}/{version}`: returns the dataset schema shared by all partners.
pub async fn show(
    State(api): State<Api>,
    Path((dataset, version)): Path<(String, String)>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::DatasetSchema>, Problem> {
    page::no_parameters(query.as_deref())?;
    respond(crate::delivered_schema::shared_schema(&api.hub, &format!("{dataset}/{version}")).await?)
}

/// Handles `GET /v1/schemas/{token}/{dataset}/{version}`: returns the schema of a dataset as it is delivered to the partner
/// that `token` identifies.
pub async fn show_for_partner(
    State(api): State<Api>,
    Path((token, dataset, version)): Path<(String, String, String)>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::DatasetSchema>, Problem> {
    page::no_parameters(query.as_deref())?;
    respond(crate::delivered_schema::partner_schema(&api.hub, &token, &format!("{dataset}/{version}")).await?)
}

fn respond(schema: Option<Value>) -> Result<Reply<wire::DatasetSchema>, Problem> {
    let schema = schema.ok_or_else(|| Problem::from(NOT_FOUND))?;
    Ok(Reply::ok(wire::DatasetSchema(schema)).header(header::CONTENT_TYPE, "application/schema+json"))
}
