//! Cancellation safety for handlers. The server drops a handler's future when the client disconnects, but a request that
//! changes data must not stop halfway.

use axum::{
    extract::Request,
    http::StatusCode,
    middleware::Next,
    response::{IntoResponse, Response},
};

use errors::Code;

/// Error code: an internal error occurred while responding. The requested action may have been carried out.
pub const BROKEN: Code = Code::new(6647);

/// Returns the plain-text internal error response for a browser. It needs no session or template, since either may be the
/// cause.
pub fn internal_error_response() -> Response {
    let text = format!(
        "系统内部错误（{BROKEN}）。请重新打开页面，查看操作是否已完成，并告知系统管理员。\nInternal error ({BROKEN}). Reload the page to see whether the \
         action was completed, and notify an administrator.\n"
    );
    (StatusCode::INTERNAL_SERVER_ERROR, text).into_response()
}

/// Runs `work` to completion in its own task, even if the caller is dropped. Returns `None` if it panicked.
pub async fn run_to_completion(work: impl Future<Output = Response> + Send + 'static) -> Option<Response> {
    tokio::spawn(work).await.ok()
}

/// Middleware that runs every state-changing request, such as a POST, to completion even if the client disconnects. Otherwise a
/// second click, or leaving the page, would cancel the handler midway.
pub async fn forms(request: Request, next: Next) -> Response {
    if request.method().is_safe() {
        next.run(request).await
    } else {
        run_to_completion(next.run(request)).await.unwrap_or_else(internal_error_response)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use axum::{Router, middleware, routing::post};
    use tokio::{
        io::AsyncWriteExt,
        net::{TcpListener, TcpStream},
        sync::mpsc,
        time::{sleep, timeout},
    };

    /// Otherwise a replay could be approved but never started, or a password reset without ending its sessions.
    #[tokio::test]
    async fn form_handler_completes_after_the_browser_disconnects() {
        let (step, mut steps) = mpsc::unbounded_channel::<u8>();
        let handler = move || async move {
            step.send(1).unwrap();
            sleep(Duration::from_millis(200)).await;
            step.send(2).unwrap();
        };
        let app: Router = Router::new().route("/", post(handler)).layer(middleware::from_fn(super::forms));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut browser = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        tokio::spawn(async move { axum::serve(listener, app).await });
        browser.write_all(b"POST / HTTP/1.1\r\nhost: hub\r\ncontent-length: 0\r\n\r\n").await.unwrap();
        assert_eq!(steps.recv().await, Some(1));
        drop(browser);
        assert_eq!(timeout(Duration::from_secs(30), steps.recv()).await.unwrap(), Some(2));
    }
}
