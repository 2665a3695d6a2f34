//! `/v1/meta`: lists the available datasets and operations, the caller's permissions, and all error codes.

use axum::{
    Extension,
    extract::{RawQuery, State},
};

use super::{
    Api, Caller, Reply,
    operations::OPERATIONS,
    page,
    problem::{KINDS, Problem},
    to_wire, wire,
};
use model::{agreements::agreement::Agreement, clock};

/// Handles `GET /v1/meta/services`: lists all datasets and operations. Each dataset says whether the caller may use it, and
/// if not, why.
pub async fn services(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::ServiceList>, Problem> {
    page::no_parameters(query.as_deref())?;
    let today = clock::today();
    let agreements = api.hub.agreements.partner(caller.slug()).map_or(&[][..], |partner| &partner.agreements);
    let datasets = api
        .hub
        .registry
        .iter()
        .map(|schema| {
            let matching: Vec<&Agreement> = agreements.iter().filter(|one| one.dataset == schema.dataset.as_str()).collect();
            let reason = denial_reason(&matching, today);
            wire::DatasetService {
                dataset: schema.dataset.to_string(),
                schema: schema.id(),
                name: schema.title.clone(),
                allowed: reason.is_none(),
                reason,
                agreements: matching.iter().map(|agreement| agreement.id.clone()).collect(),
            }
        })
        .collect();
    let operations = OPERATIONS.iter().filter(|operation| operation.signed).map(|operation| wire::OperationLine {
        method: operation.method.to_owned(),
        path: operation.path.to_owned(),
        en: operation.en.to_owned(),
        zh: operation.zh.to_owned(),
    });
    Ok(Reply::ok(wire::ServiceList { partner: caller.partner, datasets, operations: operations.collect() }))
}

fn denial_reason(agreements: &[&Agreement], today: time::Date) -> Option<wire::Words> {
    let (en, zh) = if agreements.is_empty() {
        ("no agreement covers this dataset", "没有覆盖该数据集的协议")
    } else if agreements.iter().any(|agreement| agreement.is_valid(today)) {
        return None;
    } else if agreements.iter().all(|agreement| agreement.days_left(today) < 0) {
        ("the agreement has expired", "协议已到期")
    } else {
        ("the agreement is not in force yet", "协议尚未生效")
    };
    Some(wire::Words { en: en.to_owned(), zh: zh.to_owned() })
}

/// Handles `GET /v1/meta/allowed`: lists the calling partner's data sharing agreements, with each field that they cover and how
/// it is masked.
pub async fn allowed(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::AgreementList>, Problem> {
    page::no_parameters(query.as_deref())?;
    let today = clock::today();
    let partner = api.hub.agreements.partner(caller.slug());
    let (agreements, schemas) = partner.map_or((&[][..], ""), |one| (one.agreements.as_slice(), one.schemas_url.as_str()));
    let agreements = agreements.iter().map(|agreement| to_wire(&agreement.status_json(today))).collect::<Result<_, _>>()?;
    Ok(Reply::ok(wire::AgreementList { partner: caller.partner, schemas: Some(schemas.to_owned()), agreements }))
}

/// Handles `GET /v1/meta/errors`: lists all API errors. It needs no signature, so that it helps clients that cannot sign yet.
pub async fn errors(RawQuery(query): RawQuery) -> Result<Reply<wire::ErrorList>, Problem> {
    page::no_parameters(query.as_deref())?;
    let errors = KINDS.iter().map(|kind| wire::ErrorKind {
        code: kind.code.to_string(),
        status: kind.status.as_u16().into(),
        message: wire::Words { en: kind.en.to_owned(), zh: kind.zh.to_owned() },
        hint: kind.hint.to_owned(),
        hint_zh: kind.hint_zh.to_owned(),
        retryable: kind.retryable,
    });
    Ok(Reply::ok(wire::ErrorList { errors: errors.collect() }))
}
