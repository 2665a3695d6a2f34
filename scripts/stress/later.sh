#!/usr/bin/env bash
# The tests that depend on the calendar, as on a later day: simulated people, deadlines and caps all follow it.
# Arguments: how many days ahead, one run for each.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
"$here/../common/install.sh" libfaketime
library=$(dpkg -L libfaketime | grep 'libfaketimeMT\.so')
runner=CARGO_TARGET_$(rustc -vV | sed -n 's/^host: //p' | tr 'a-z-' 'A-Z_')_RUNNER

# Servers and files keep the real time, so what compares clocks with them is left out.
calendar='demo::a_demo|simulate|service|disclosure|settle|correction|banks|samples|docs|merge_split|archive|ledger|bench::after'
tests="not binary(it) | (test(/^($calendar)/) & not test(/postgres|memory_does|kill/))"
for days in "$@"; do
  echo "as on $(date -d "$days days" +%F)"
  env "$runner=env LD_PRELOAD=$library FAKETIME=+${days}d DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1" "$here/../test.sh" -E "$tests"
done
