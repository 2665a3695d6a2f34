//! The `civilhub` program; everything it does is in the library.

use std::process::ExitCode;

fn main() -> ExitCode {
    // The heaps of many threads are a quarter larger with huge pages, and a record costs a tenth more: most of a page is never used.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    // The client of databases asks for it under `verify-ca`, and rustls panics rather than choose among the two that are linked.
    let _ = tokio_rustls::rustls::crypto::aws_lc_rs::default_provider().install_default();
    civilhub::cli::run()
}
