#!/usr/bin/env bash
# Runs a benchmark of scripts/bench/cluster on a private RabbitMQ and PostgreSQL. Usage: cluster.sh mix|scale
# CIVILHUB_BIN names the binary. Without it, cargo builds a release. docs/performance.md describes the other variables.
set -euo pipefail
case "${1:-}" in mix | scale) ;; *) sed -n 2p "$0" >&2; exit 2 ;; esac
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/common/lib.sh
. scripts/common/lib.sh
with_node
CIVILHUB_BIN=$(scripts/common/optimised.sh)

folder=$(mktemp -d)
chmod 711 "$folder" # PostgreSQL may run as another user.
finish() {
  scripts/servers/postgres.sh remove "$folder/postgres"
  scripts/servers/rabbit.sh remove "$folder/rabbit"
  rm -rf "$folder"
}
trap finish EXIT

# The first four settings are those of docs/capacity.md. Statements are only counted while the hub is idle.
postgres=$(CIVILHUB_PG_SETTINGS="shared_buffers = 2GB
max_wal_size = 16GB
checkpoint_timeout = 15min
wal_compression = lz4
shared_preload_libraries = pg_stat_statements
pg_stat_statements.track = none" scripts/servers/postgres.sh up "$folder/postgres" $$)
rabbit=$(scripts/servers/rabbit.sh up "$folder/rabbit" $$)

CIVILHUB_BIN=$CIVILHUB_BIN node "scripts/bench/cluster/$1.ts" "$folder" "$postgres" "$rabbit"
