//! The methods of a route, as axum has them, for a crate with more than a hundred handlers.
//!
//! axum wraps a handler in a dozen types, and at each the compiler proves anew that its future may change threads: that was a third
//! of the time for this crate. Here all handlers of one state become one type first.

use std::sync::Arc;

use axum::{
    extract::Request,
    handler::Handler,
    response::Response,
    routing::{self, MethodRouter},
};
use futures_util::future::BoxFuture;

type Answer = BoxFuture<'static, Response>;

/// Any handler.
#[derive(Clone)]
struct Erased<S>(Arc<dyn Fn(Request, S) -> Answer + Send + Sync>);

impl<S: Clone + 'static> Handler<(), S> for Erased<S> {
    type Future = Answer;

    fn call(self, request: Request, state: S) -> Answer {
        (self.0)(request, state)
    }
}

macro_rules! methods {
    ($($method:ident)*) => {$(
        pub(crate) fn $method<T, S: Clone + Send + Sync + 'static>(handler: impl Handler<T, S>) -> MethodRouter<S> {
            routing::$method(Erased(Arc::new(move |request, state| Box::pin(handler.clone().call(request, state)))))
        }
    )*};
}
methods!(any delete get post put);
