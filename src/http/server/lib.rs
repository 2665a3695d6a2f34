//! HTTP plumbing for the API and the console: listeners, TLS and shared middleware.

pub mod cancel_safe;
pub mod certificates;
pub mod export_limit;
pub mod listen;
pub mod methods;
pub mod tls;
