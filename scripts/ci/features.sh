#!/usr/bin/env bash
# The suite's build stands for a newcomer's only while both get the same libraries: no test may switch on a feature of one.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
libraries() { cargo tree --locked --prefix none --format '{p} {f}' "$@" | sed 's/ (\*)$//; /^civilhub/d' | sort -u; }
plain=$(libraries --edges normal,build)
# The `kafka` feature is left out, because librdkafka turns on the default features of zstd.
tested=$(libraries --workspace --features faults)
apart=$(comm -23 <(echo "$plain") <(echo "$tested"))
[ -z "$apart" ] || { printf 'features.sh: the suite gets more of these than the program; name the features in [workspace.dependencies]:\n%s\n' "$apart" >&2; exit 1; }
