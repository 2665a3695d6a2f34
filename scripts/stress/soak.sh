#!/usr/bin/env bash
# An hour at half of the top speed, on a PostgreSQL of its own that is set up as docs/capacity.md says, and the embedded bus.
# Exit code 1 when memory or descriptors grew, or a record is missing.
#
# CIVILHUB_BIN            the program; built by cargo with optimisation where it is not given
# CIVILHUB_SOAK_MINUTES   how long (60)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
CIVILHUB_BIN=$(scripts/common/optimised.sh)
folder=$(mktemp -d)
trap 'scripts/servers/postgres.sh remove "$folder"' EXIT
CIVILHUB_PG_SETTINGS="shared_buffers = 2GB
max_wal_size = 16GB
checkpoint_timeout = 15min
wal_compression = lz4"
export CIVILHUB_PG_SETTINGS
store=$(scripts/servers/postgres.sh up "$folder" $$)
"$CIVILHUB_BIN" bench soak --minutes "${CIVILHUB_SOAK_MINUTES:-60}" --store "$store" "$@"
