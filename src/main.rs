//! The `civilhub` program; everything it does is in the library.

use std::process::ExitCode;

fn main() -> ExitCode {
    // The client of databases asks for it under `verify-ca`, and rustls panics rather than choose among the two that are linked.
    let _ = tokio_rustls::rustls::crypto::aws_lc_rs::default_provider().install_default();
    civilhub::cli::run()
}
