#!/usr/bin/env bash
# The demo is killed again and again, each time one to three seconds after it has begun to work, and then left to finish; embedded bus
# and SQLite. Prints the peak of its memory, what was done before the last start, how long that one took, and the books. Exit code 1
# when they do not balance.
#
# CIVILHUB_BIN       the program; built by cargo with optimisation where it is not given
# CIVILHUB_PERSONS   persons of the province (27000, who have some 100,000 records)
# CIVILHUB_KILLS     kills (40)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
scripts/common/install.sh python3
# shellcheck source=scripts/common/demo_lib.sh
. scripts/common/demo_lib.sh
CIVILHUB_BIN=$(scripts/common/optimised.sh)
persons=${CIVILHUB_PERSONS:-27000} kills=${CIVILHUB_KILLS:-40}
folder=$(mktemp -d)
trap 'stop_demo; rm -rf "$folder"' EXIT

for _ in $(seq "$kills"); do
  start_demo "$persons"
  sleep "$((1 + RANDOM % 2)).$((RANDOM % 10))"
  note_peak
  stop_demo
done
start_demo "$persons"
began=$SECONDS
# The time says little without what was left to do in it.
before=$(grep -m 1 -o '[0-9]* records received, [0-9]* done' "$folder/progress")
await_demo
echo "after $kills kills: $before; the rest took $((SECONDS - began)) s"
tell_demo
