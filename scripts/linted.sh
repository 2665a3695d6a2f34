#!/bin/sh
# For RUSTC_WORKSPACE_WRAPPER: compiles a crate of the workspace as rustc does, with clippy's lints on the way and no warning.
exec clippy-driver "$@" -D warnings
