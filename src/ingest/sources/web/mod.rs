//! Shared code of the HTTP pull and SOAP sources: a client with retries, access tokens, and the sweep over unstable pages.

pub mod client;
pub(super) mod last_page;
pub mod plan;
pub mod status;
pub mod sweep;

#[cfg(test)]
mod tests;
