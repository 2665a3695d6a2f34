//! Data access of the dispatcher: mailboxes, and the records of delivery attempts.

pub mod attempts;
pub mod deliveries;
pub mod mailbox;
