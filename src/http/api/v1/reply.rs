//! Typed success responses. The body type in a handler's signature is the one that the OpenAPI document shows.

use std::marker::PhantomData;

use axum::{
    Json,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode},
    response::{IntoResponse, Response},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::problem::{BROKEN, Problem};

/// A successful response with a JSON body of type `T`.
pub struct Reply<T> {
    status: StatusCode,
    headers: HeaderMap,
    /// A `Value` sorts its keys, so the bytes and the ETag do not depend on the order of a struct's fields.
    body: Value,
    documented_as: PhantomData<fn() -> T>,
}

impl<T: Serialize> Reply<T> {
    pub(super) fn new(status: StatusCode, body: T) -> Self {
        Self { status, headers: HeaderMap::new(), body: json!(body), documented_as: PhantomData }
    }

    /// Builds a reply that sends `body`, the JSON from an internal service, without converting it to the documented type `T`.
    /// The service may already have committed a payment, so a mismatch with `T` must not turn its result into an error. Debug
    /// builds assert that it matches.
    pub(super) fn from_service(status: StatusCode, body: Value) -> Self
    where
        T: DeserializeOwned,
    {
        debug_assert!(to_wire::<T>(&body).is_ok(), "the JSON of a service is not a {}", std::any::type_name::<T>());
        Self { status, headers: HeaderMap::new(), body, documented_as: PhantomData }
    }

    pub(super) fn ok(body: T) -> Self {
        Self::new(StatusCode::OK, body)
    }

    pub(super) fn header(mut self, name: HeaderName, value: &'static str) -> Self {
        self.headers.insert(name, HeaderValue::from_static(value));
        self
    }
}

impl<T> IntoResponse for Reply<T> {
    fn into_response(self) -> Response {
        (self.status, self.headers, Json(self.body)).into_response()
    }
}

/// Converts JSON that a service built into the documented response type `T`, so that undocumented fields are never sent. A
/// mismatch is an internal error. Debug builds also check that the conversion changes nothing.
pub(super) fn to_wire<T: Serialize + DeserializeOwned>(value: &Value) -> Result<T, Problem> {
    let name = std::any::type_name::<T>();
    // Do not log the serde error, because it may quote a value.
    let body = T::deserialize(value).map_err(|_| {
        tracing::error!(code = %BROKEN.code, object = name, "a response does not match the API description");
        Problem::from(BROKEN)
    })?;
    debug_assert!(json!(body) == *value, "{name} changes the JSON of its service");
    Ok(body)
}
