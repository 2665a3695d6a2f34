#!/usr/bin/env bash
# Compares each connector with its bare client library, on private servers and librdkafka's mock cluster.
# Arguments go to `civilhub bench connectors`. CIVILHUB_BIN must have the feature `kafka`.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
scripts/common/install.sh make libssl-dev zlib1g-dev kcat
if [ -z "${CIVILHUB_BIN:-}" ]; then
  cargo build --release --bin civilhub --features kafka
  CIVILHUB_BIN=${CARGO_TARGET_DIR:-target}/release/civilhub
fi
folder=$(mktemp -d)
chmod 755 "$folder"
export CIVILHUB_SERVERS=$folder/servers
trap 'scripts/servers/servers.sh down; rm -rf "$folder"' EXIT
variables=$(scripts/servers/servers.sh up $$)
eval "$variables"

# The mock cluster lives inside a producer, which ends when this script closes its input.
coproc KAFKA { kcat -P -b unused -t unused -X test.mock.num.brokers=1 2>&1; }
read -r notice <&"${KAFKA[0]}"

"$CIVILHUB_BIN" bench connectors --server "sqlite://$folder/front.db?mode=rwc" --server "$CIVILHUB_TEST_PG" \
  --server "$CIVILHUB_TEST_MYSQL" --server "$CIVILHUB_TEST_AMQP" --server "kafka://${notice##* }" "$@"
