#!/usr/bin/env bash
# The hub beside what else a user could build the same road with, one after the other on one private RabbitMQ: payments are mapped,
# published, checked against their schema, published again and received, all persistent, confirmed and acked. Prints records a second and
# CPU time a record of each. Exit code 1 when a count is wrong. Needs a network for the packages of the peers, which stay in a
# temporary folder.
#
# CIVILHUB_BIN       the program; built by cargo with optimisation where it is not given
# CIVILHUB_RECORDS   payments (100000)
# CIVILHUB_ROUNDS    how often each takes its turn (1); with more than one the median is shown, and the spread
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
python3 -c 'import ensurepip, venv' 2>/dev/null || scripts/common/install.sh python3 python3-venv
# shellcheck source=scripts/common/lib.sh
. scripts/common/lib.sh
with_node
CIVILHUB_BIN=$(scripts/common/optimised.sh)
export CIVILHUB_BIN CIVILHUB_RECORDS=${CIVILHUB_RECORDS:-100000} CIVILHUB_ROUNDS=${CIVILHUB_ROUNDS:-1}
folder=$(mktemp -d)
referee=
finish() {
  [ -z "$referee" ] || kill "$referee" 2>/dev/null || true
  scripts/servers/rabbit.sh remove "$folder/rabbit"
  rm -rf "$folder"
}
trap finish EXIT

python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check \
  'faststream[rabbit]==0.7.9' aio-pika==10.2.11 jsonschema-rs==0.68.0 orjson==3.13.0 uvloop==0.24.0
echo '{ "private": true, "type": "module" }' >"$folder/package.json"
npm install --prefix "$folder" --silent --no-audit --no-fund --ignore-scripts \
  node-red@5.0.12 amqplib@2.4.6 ajv@8.21.0 ajv-formats@3.0.1 typescript@7.1.2 @types/node@26.6.13
cp scripts/bench/peers/*.ts "$folder"
(cd "$folder" && node_modules/.bin/tsc --strict --noEmit --erasableSyntaxOnly --allowImportingTsExtensions --types node --module nodenext settings.ts)

url=$(scripts/servers/rabbit.sh up "$folder/rabbit" $$)
TMPDIR=$folder NODE_ENV=production PYTHONDONTWRITEBYTECODE=1 "$folder/python/bin/python" scripts/bench/peers/referee.py "$url" "$folder" &
referee=$!
wait "$referee"
