#!/usr/bin/env bash
# `cargo nextest`, which is compiled once into a folder of the user's cache where the machine lacks it. `cargo test` would not do: it
# gives no test a process of its own, and cannot keep those that measure or freeze something apart (.config/nextest.toml).
set -euo pipefail
version=0.9.155
if ! cargo nextest --version >/dev/null 2>&1; then
  home=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/civilhub-nextest-$version
  if [ ! -x "$home/bin/cargo-nextest" ]; then
    # It only starts processes, so it is not optimised. Our lints and our folder of builds are not for it.
    env -u RUSTC_WORKSPACE_WRAPPER -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false \
      cargo install --locked --debug --root "$home" "cargo-nextest@$version" >&2
  fi
  PATH=$home/bin:$PATH
fi
exec cargo nextest "$@"
