#!/usr/bin/env bash
# Stops a hub of an earlier commit with records in flight, migrates, and starts this version. Usage: upgrade.sh [COMMIT]
# The earlier program is built once and stays, with its files, in a folder of the user's cache; CIVILHUB_OLD names one that is there.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
commit=$(git rev-parse --short=8 "${1:-f264d361}")

if [ -z "${CIVILHUB_OLD:-}" ]; then
  home=${XDG_CACHE_HOME:-$HOME/.cache}/civilhub-upgrade
  CIVILHUB_OLD=$home/$commit
  if [ ! -x "$CIVILHUB_OLD/civilhub" ]; then
    mkdir -p "$CIVILHUB_OLD"
    git archive "$commit" | tar x -C "$CIVILHUB_OLD"
    # Its profiles optimise more than one test needs. Only its lints stand behind them.
    sed -i '/^\[profile/,$d' "$CIVILHUB_OLD/Cargo.toml"
    (cd "$CIVILHUB_OLD" && CARGO_TARGET_DIR=target CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false cargo build --locked --bin civilhub)
    mv "$CIVILHUB_OLD/target/debug/civilhub" "$CIVILHUB_OLD"
    rm -rf "$CIVILHUB_OLD/target"
  fi
fi
export CIVILHUB_OLD
CIVILHUB_SHOW=1 scripts/test.sh crash::upgrade::
