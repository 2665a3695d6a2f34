//! Limits expensive responses to one at a time. They take seconds and a third of a pod's memory, and the same threads serve
//! hospitals and health probes.

use axum::{extract::Request, middleware::Next, response::Response};
use tokio::sync::Semaphore;

/// The permit for console table exports.
static FILES: Semaphore = Semaphore::const_new(1);
/// The permit for pages of the public notice feed, which needs no authentication.
pub static NOTICES: Semaphore = Semaphore::const_new(1);

/// Middleware that runs table exports one at a time.
pub async fn limit_exports(request: Request, next: Next) -> Response {
    let query = request.uri().query().unwrap_or_default();
    // Only safe methods take the permit. A form body, even a login's, can be sent arbitrarily slowly and would block it.
    let is_file = request.method().is_safe()
        && url::form_urlencoded::parse(query.as_bytes())
            .any(|(name, value)| matches!(&*name, "as" | "book") && !value.is_empty());
    let _permit = if is_file { FILES.acquire().await.ok() } else { None };
    next.run(request).await
}

#[cfg(test)]
mod tests {
    use axum::{Router, middleware, routing::get};
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpStream},
    };

    use super::*;

    /// Two concurrent audit log exports can take 467 MiB and both threads for ten seconds.
    #[tokio::test]
    async fn export_takes_the_permit_and_a_page_does_not() {
        let handler = || async { FILES.available_permits().to_string() };
        let app: Router = Router::new().route("/", get(handler)).layer(middleware::from_fn(limit_exports));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, app).await });
        for (query, free) in [("t=0&as=xlsx", '0'), ("book=1", '0'), ("t=0&as=", '1'), ("find=as", '1')] {
            let (mut browser, mut response) = (TcpStream::connect(address).await.unwrap(), String::new());
            browser
                .write_all(format!("GET /?{query} HTTP/1.1\r\nhost: hub\r\nconnection: close\r\n\r\n").as_bytes())
                .await
                .unwrap();
            browser.read_to_string(&mut response).await.unwrap();
            assert!(response.ends_with(free), "{query}: {response}");
        }
    }
}
