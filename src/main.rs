//! The `civilhub` program; everything it does is in the library.

use std::process::ExitCode;

fn main() -> ExitCode {
    civilhub::cli::run()
}
