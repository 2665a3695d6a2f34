//! Starts a process's HTTP listeners: the console, partner API, mailboxes and push endpoints, or only health probes.

use std::sync::Arc;

use axum::Extension;

use super::{
    RunningHub,
    adapters::{context, report_skipped_source},
};
use adapter::{
    ingest::AdapterContext,
    intake::PushIntake,
    reread::options_of,
    spec::{AdapterSpec, SourceKind},
};
use dispatcher::mailbox::{self, routes::Tokens};
use errors::Fault;
use server::{
    listen::ListenAddress,
    tls::{Peer, TlsListener},
};
use sources::{SourceContext, http_push};

impl RunningHub {
    pub(super) async fn start_http(&mut self) -> Result<(), Vec<Fault>> {
        let hub = &self.hub;
        let failed = |text: String| vec![Fault::new(server::tls::LISTEN, text).hint("choose another `http.listen`")];
        let specs: Vec<Arc<AdapterSpec>> =
            hub.adapters.iter().filter(|spec| spec.kind == SourceKind::HttpPush).cloned().collect();
        let mut sources = Vec::new();
        for spec in &specs {
            let context = SourceContext { store: hub.store.high_priority(), ..context(hub) };
            match http_push::open(&spec.slug, &spec.source, &options_of(spec), &context) {
                Ok(source) => sources.push(source),
                Err(faults) => report_skipped_source(spec, &faults),
            }
        }
        // Use the priority database connections, because a pushing system waits for the response.
        let shared = AdapterContext { store: hub.store.high_priority(), ..self.shared() };
        let intake = PushIntake::start(&specs, &shared, &mut self.tasks).await.map_err(|error| vec![error.fault()])?;
        let mailboxes =
            mailbox::routes::routes(hub.mailboxes(), Tokens::new(hub.agreements.partners()), Arc::clone(&hub.agreements));
        let mailboxes = mailboxes.layer(axum::middleware::map_request(with_certificate));
        let (app, partners) =
            crate::roles::routes::routes(Arc::clone(hub), mailboxes.merge(http_push::routes(sources, Arc::new(intake))));
        let tls_app = if hub.config.tls.partners_only { partners } else { app.clone() };
        self.listen_tls(tls_app).await.map_err(|fault| vec![fault])?;
        self.listen(app).await.map_err(|error| failed(format!("cannot listen on `{}`: {error}", self.hub.config.http.listen)))
    }

    /// Serves only health probes and metrics, for roles without an HTTP API. If another process has taken the address, the
    /// role runs without them.
    pub(super) async fn start_probes(&mut self) {
        if let Err(error) = self.listen(crate::roles::routes::probes(Arc::clone(&self.hub))).await {
            tracing::warn!(%error, "health probes and metrics are unavailable: choose another `http.listen` for this process");
        }
    }

    /// Serves health probes and answers everything else with 503, because clients would not retry after a 404.
    pub(super) async fn start_unavailable(&mut self) {
        let later = || async { axum::http::StatusCode::SERVICE_UNAVAILABLE };
        if let Err(error) = self.listen(crate::roles::routes::probes(Arc::clone(&self.hub)).fallback(later)).await {
            tracing::warn!(%error, "health probes and metrics are unavailable until the next start");
        }
    }

    /// Starts the TLS listener if `tls.listen` is set.
    async fn listen_tls(&mut self, app: axum::Router) -> Result<(), Fault> {
        let files = &self.hub.config.tls;
        if files.listen.is_empty() {
            return Ok(());
        }
        let listener = TlsListener::open_after(self.endpoints.certificates.as_ref(), files, &self.cancel).await?;
        self.endpoints.certificates = Some(listener.in_use());
        self.tls_listen = Some(listener.address());
        let app = app.layer(Extension(ListenAddress(listener.address())));
        self.tasks.spawn(server::listen::serve(listener, app, self.cancel.clone()));
        Ok(())
    }

    async fn listen(&mut self, app: axum::Router) -> std::io::Result<()> {
        let socket = match self.endpoints.socket.take() {
            Some(socket) => socket,
            None => Arc::new(tokio::net::TcpListener::bind(&self.hub.config.http.listen).await?.into_std()?),
        };
        let listener = tokio::net::TcpListener::from_std(socket.try_clone()?)?;
        self.endpoints.socket = Some(socket);
        let address = listener.local_addr()?;
        self.listen = Some(address);
        let app = app.layer(Extension(ListenAddress(address)));
        self.tasks.spawn(server::listen::serve(listener, app, self.cancel.clone()));
        Ok(())
    }
}

/// Middleware that copies the caller's TLS client certificate, if any, into the request's extensions, where the mailbox (pull
/// API) routes read it.
async fn with_certificate(mut request: axum::extract::Request) -> axum::extract::Request {
    let peer = request.extensions().get::<axum::extract::ConnectInfo<Peer>>();
    if let Some(certificate) = peer.and_then(|peer| peer.0.certificate.clone()) {
        request.extensions_mut().insert(mailbox::routes::Certificate(certificate));
    }
    request
}
