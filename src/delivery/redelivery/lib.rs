//! Resends deliveries that a partner asks to receive again.

pub mod on_request;
pub mod repository;
pub mod test_event;
