#!/usr/bin/env bash
# A partner that comes late gets 100,000 records beside live ones, whose times are compared with those of a hub that sends nobody
# anything else. The hub is optimised as in a release, the tests around it are not. On a machine at rest.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
optimised=()
for crate in src/*/Cargo.toml; do
  optimised+=(--config "profile.test.package.$(sed -n 's/^name = //p' "$crate").opt-level=3")
done
CIVILHUB_LONG=1 scripts/ci/nextest.sh run "${optimised[@]}" --package civilhub --test it --features kafka,faults --retries 0 --no-capture live_records_go_before
