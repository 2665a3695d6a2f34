#!/usr/bin/env bash
# Runs the whole suite against servers of its own and stops them whatever happens. Arguments go to the test runner.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here/.."

# The sources through ODBC are tested with Debian's drivers; the library must be here to link. The client of
# docs/partners.md is a program in Python.
"$here/install.sh" unixodbc-dev odbc-postgresql odbc-mariadb openssh-server python3-cryptography sqlite3 curl xz-utils
# Compiling first: no server should wait for it.
if cargo nextest --version >/dev/null 2>&1; then runner=(cargo nextest run); else runner=(cargo test); fi
runner+=(--workspace --features odbc,faults)
"${runner[@]}" --no-run

CIVILHUB_SERVERS=$(mktemp -d)
export CIVILHUB_SERVERS
trap '"$here/servers.sh" down' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
variables=$("$here/servers.sh" up $$)
eval "$variables"
# What is generated is the same in every run, so that a change is judged by itself. Another number tries other values.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-758169}
# Most tests wait more than they compute; .config/nextest.toml says which.
if [ "${runner[1]}" = nextest ]; then threads=(--test-threads "$((3 * $(nproc)))"); else threads=(); fi
# CIVILHUB_SHOW=1: what the tests print, also when all is well.
if [ -z "${CIVILHUB_SHOW:-}" ]; then show=(); elif [ "${runner[1]}" = nextest ]; then show=(--no-capture); else show=(-- --nocapture); fi
"${runner[@]}" "${threads[@]}" "$@" "${show[@]}"
