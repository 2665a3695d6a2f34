#!/usr/bin/env bash
# Checks the alert rules and runs their cases with promtool, which comes with Debian's package `prometheus`.
# Usage: alerts.sh    (CIVILHUB_PROMTOOL names another promtool)
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
promtool=${CIVILHUB_PROMTOOL:-$(command -v promtool || true)}
if [ -z "$promtool" ]; then
  "$here/../common/install.sh" prometheus
  promtool=$(command -v promtool)
fi
cd "$here/../../config/alerts"
"$promtool" check rules civilhub.rules.yaml
# Its heap is tiny, and two thirds of its time would go into collecting it.
GOGC=400 "$promtool" test rules civilhub.tests.yaml civilhub.days.tests.yaml
