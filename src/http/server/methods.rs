//! Replacements for axum's method routers that erase the handler type, to reduce compile time with over a hundred handlers.
//!
//! axum wraps each handler in a dozen types, and for each of them the compiler proves again that the future is `Send`. That
//! took a third of this crate's compile time. Here, all handlers with the same state are first converted to one type.

use std::sync::Arc;

use axum::{
    extract::Request,
    handler::Handler,
    response::Response,
    routing::{self, MethodRouter},
};
use futures_util::future::BoxFuture;

type ResponseFuture = BoxFuture<'static, Response>;

/// A type-erased handler.
#[derive(Clone)]
struct Erased<S>(Arc<dyn Fn(Request, S) -> ResponseFuture + Send + Sync>);

impl<S: Clone + 'static> Handler<(), S> for Erased<S> {
    type Future = ResponseFuture;

    fn call(self, request: Request, state: S) -> ResponseFuture {
        (self.0)(request, state)
    }
}

macro_rules! methods {
    ($($method:ident)*) => {$(
        pub fn $method<T, S: Clone + Send + Sync + 'static>(handler: impl Handler<T, S>) -> MethodRouter<S> {
            routing::$method(Erased(Arc::new(move |request, state| Box::pin(handler.clone().call(request, state)))))
        }
    )*};
}
methods!(any delete get post put);
