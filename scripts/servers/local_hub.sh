#!/usr/bin/env bash
# Runs the layout of compose.yaml as local processes, with a simulated province, until Ctrl-C. It then removes everything.
# With --once it ends when the province's files are delivered, and prints the reconciliation.
#
# CIVILHUB_BIN            the binary; cargo builds it by default
# CIVILHUB__HTTP__LISTEN  the address of the API role; 127.0.0.1:8080 by default
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/common/lib.sh
. scripts/common/lib.sh

if [ -z "${CIVILHUB_BIN:-}" ]; then
  cargo build --bin civilhub
  CIVILHUB_BIN=${CARGO_TARGET_DIR:-target}/debug/civilhub
fi
folder=$(mktemp -d)
chmod 755 "$folder" # The servers may run as other users.
pids=()

finish() {
  for pid in "${pids[@]}"; do stop "$pid" TERM 45; done
  [ ! -d "$folder/rabbit" ] || scripts/servers/rabbit.sh remove "$folder/rabbit"
  [ ! -d "$folder/postgres" ] || scripts/servers/postgres.sh remove "$folder/postgres"
  rm -rf "$folder"
}
trap finish EXIT
trap 'exit 130' INT TERM

check_processes() {
  for pid in "${pids[@]}"; do
    alive "$pid" || { tail -n 5 "$folder"/*.log >&2; exit 1; }
  done
}

# Succeeds if every file has been read, every system has records, and none of them is in flight.
is_delivered() {
  for system in ${CIVILHUB__HUB__SYSTEMS//,/ }; do
    [ -z "$(find "$CIVILHUB__HUB__DATA/inbox/$system" -maxdepth 1 -type f)" ] || return 1
  done
  "$CIVILHUB_BIN" books -o json 2>/dev/null | python3 -c '
import json, os, sys
rows = json.load(sys.stdin)["rows"]
systems = set(os.environ["CIVILHUB__HUB__SYSTEMS"].split(","))
sys.exit(not systems <= {row["system"] for row in rows} or any(row["in_flight"] or row["gap"] for row in rows))'
}

CIVILHUB__STORE__URL=$(scripts/servers/postgres.sh up "$folder/postgres" $$)
CIVILHUB__BUS__URL=$(scripts/servers/rabbit.sh up "$folder/rabbit" $$)
export CIVILHUB__STORE__URL CIVILHUB__BUS__URL CIVILHUB__BUS__KIND=rabbitmq CIVILHUB__HUB__DATA=$folder/data
export CIVILHUB__HUB__SYSTEMS=funeral,senior-allowance,fund-payment,tekun
api=${CIVILHUB__HTTP__LISTEN:-127.0.0.1:8080}

"$CIVILHUB_BIN" simulate --persons 600 --out "$CIVILHUB__HUB__DATA/inbox" >/dev/null
"$CIVILHUB_BIN" migrate
for role in adapters router router deliver exchange api; do
  listen=127.0.0.1:0
  [ "$role" != api ] || listen=$api
  CIVILHUB__HTTP__LISTEN=$listen "$CIVILHUB_BIN" serve "$role" >>"$folder/$role.log" 2>&1 &
  pids+=($!)
done

if [ "${1:-}" = --once ]; then
  deadline=$((SECONDS + 600))
  until is_delivered; do
    check_processes
    [ "$SECONDS" -lt "$deadline" ] || { echo "local_hub.sh: the records were not delivered in ten minutes" >&2; exit 1; }
    sleep 2
  done
  "$CIVILHUB_BIN" books
  exit
fi

export -p | grep ' CIVILHUB__' >"$folder/env"
cat <<END

Six processes are running. Their logs are in $folder. Press Ctrl-C to stop them and remove the data.
The status page is http://$api. To use the CLI and the console, run in another terminal:

  . $folder/env
  $CIVILHUB_BIN top
  $CIVILHUB_BIN console user add li.wei --role operator --division 220000
END
while sleep 1; do check_processes; done
