//! Server URLs: several hosts in one URL, password redaction, and the CAs that a database URL trusts.

pub mod database_tls;
pub mod multi_host;
pub mod redact;
