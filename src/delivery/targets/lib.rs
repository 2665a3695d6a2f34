//! Builds the delivery target of each partner from its partner file.

pub mod configured_webhook;
pub mod file;
pub mod identity_subscribers;
pub mod registered_webhook;
pub mod repository;
