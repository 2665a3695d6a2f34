#!/usr/bin/env bash
# Prints the program to measure with: CIVILHUB_BIN, or a release. In any other build most dependencies are not optimised.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
if [ -z "${CIVILHUB_BIN:-}" ]; then
  cargo build --release --bin civilhub >&2
  CIVILHUB_BIN=${CARGO_TARGET_DIR:-target}/release/civilhub
fi
echo "$CIVILHUB_BIN"
