#!/usr/bin/env bash
# For RUSTC_WORKSPACE_WRAPPER, in a build of all tests: compiles a crate of the workspace as rustc does, with clippy's lints on the way
# and no warning. A library with features is then read again without them, as a newcomer builds it: cargo would read every dependency
# again for that.
set -euo pipefail
# The suite starts these six thousand times, and at a fixed address there is nothing to relocate.
fixed=(-C relocation-model=static)
# A crate is optimised for the sake of those that stand on it. Its own tests would compile for longer than they run.
if [[ " $* " == *' --test '* ]]; then exec clippy-driver "$@" -D warnings -C opt-level=0 "${fixed[@]}"; fi
if [[ " $* " == *' --crate-type bin '* ]]; then exec clippy-driver "$@" -D warnings "${fixed[@]}"; fi
# Clippy reads all of a library with its tests.
"$@" -D warnings
[[ " $* " == *' --cfg feature='* ]] || exit 0

plain=()
while [ $# -gt 0 ]; do
  case "$1 ${2:-}" in
    '--cfg feature='* | '--extern rdkafka='* | '--out-dir '* | '-C incremental='*) shift ;;
    --emit=* | --json=*) ;;
    *) plain+=("$1") ;;
  esac
  shift
done
out=$(mktemp -d)
trap 'rm -r "$out"' EXIT
clippy-driver "${plain[@]}" --emit=metadata --out-dir "$out" -D warnings
