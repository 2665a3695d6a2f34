# shellcheck shell=bash disable=SC2154
# A demo that is measured from outside, for `kills.sh`. It sets CIVILHUB_BIN and `folder`, where its data, its
# `summary` and its `progress` lie.

hub='' peak=0

# start_demo <persons>: returns when the province is written and records flow.
start_demo() {
  : >"$folder/progress"
  "$CIVILHUB_BIN" demo --persons "$1" --seed 7 --once --data "$folder/data" >"$folder/summary" 2>>"$folder/progress" &
  hub=$!
  until grep -q 'records received' "$folder/progress"; do
    kill -0 "$hub" || { cat "$folder/progress" >&2; exit 1; }
    sleep 0.1
  done
}

stop_demo() {
  [ -n "$hub" ] || return 0
  kill -9 "$hub" 2>/dev/null || true
  wait "$hub" 2>/dev/null || true
  hub=
}

# A program that has ended has no figure.
note_peak() {
  local now
  now=$(awk '/VmHWM/ { print int($2 / 1024) }' "/proc/$hub/status" 2>/dev/null || true)
  [ "${now:-0}" -le "$peak" ] || peak=$now
}

await_demo() {
  while kill -0 "$hub" 2>/dev/null; do
    note_peak
    sleep 1
  done
  wait "$hub" || { tail -n 20 "$folder/progress" >&2; exit 1; }
  hub=
}

# Memory and books; fails when these do not balance.
tell_demo() {
  echo "peak of the hub's memory: $peak MiB"
  "$CIVILHUB_BIN" books -o json --data "$folder/data" | python3 -c '
import json, sys
rows = json.load(sys.stdin)["rows"]
sums = {name: sum(row[name] for row in rows) for name in ("received", "delivered", "rejected", "parked", "in_flight", "gap")}
print("books:", ", ".join(f"{name} {number}" for name, number in sums.items()))
sys.exit(any(row["gap"] or row["in_flight"] for row in rows))'
}
