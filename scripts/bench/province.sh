#!/usr/bin/env bash
# A simulated province through one hub: all systems with all their receivers, on a PostgreSQL of its own that is set up as
# docs/capacity.md says, and the embedded bus. Prints how long each part of the records took, the peak of the hub's memory, what is
# left to supervision and whether the books balance. Exit code 1 when they do not.
#
# CIVILHUB_BIN       the program; built by cargo with optimisation where it is not given
# CIVILHUB_PERSONS   persons of the province (800000, who have some 3 million records)
# CIVILHUB_PART      records of a part (500000)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
scripts/common/install.sh python3
# shellcheck source=scripts/common/demo_lib.sh
. scripts/common/demo_lib.sh
CIVILHUB_BIN=$(scripts/common/optimised.sh)
persons=${CIVILHUB_PERSONS:-800000} part=${CIVILHUB_PART:-500000}
folder=$(mktemp -d)
chmod 711 "$folder" # the database may run as another user
finish() {
  stop_demo
  scripts/servers/postgres.sh remove "$folder/postgres"
  rm -rf "$folder"
}
trap finish EXIT
CIVILHUB_PG_SETTINGS="shared_buffers = 2GB
max_wal_size = 16GB
checkpoint_timeout = 15min
wal_compression = lz4"
export CIVILHUB_PG_SETTINGS
CIVILHUB__STORE__URL=$(scripts/servers/postgres.sh up "$folder/postgres" $$)
export CIVILHUB__STORE__URL

began=$SECONDS
start_demo "$persons"
echo "province of $persons persons written in $((SECONDS - began)) s"
await_demo

# 81016 of `83008 records received, 81016 done, 2745 messages on the bus, 118 s`, at every part and at the end.
awk -v part="$part" '
  function tell() { if (now > then) printf "%9d to %9d records: %6.0f a second\n", from, done, (done - from) / (now - then); from = done; then = now }
  / records received, / { done = $4; now = $(NF - 1); if (done - from >= part) tell() }
  END { if (done > from) tell(); printf "all: %.0f a second\n", done / now }' "$folder/progress"
"${CIVILHUB_PG_BIN:+$CIVILHUB_PG_BIN/}psql" -At "$CIVILHUB__STORE__URL" \
  -c "SELECT 'facts that supervision has still to look at: ' || COUNT(*) FILTER (WHERE due > 0) || ' of ' || COUNT(*) FROM fact"
tell_demo
