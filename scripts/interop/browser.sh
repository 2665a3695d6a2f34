#!/usr/bin/env bash
# The console in a real browser: Debian's Chromium, driven by Playwright, looked at by axe; its exports in LibreOffice Calc. Works on
# a bare Debian 12; tools are kept in a folder outside the tree.
# With --all it takes no samples of rows, of pages on a phone and of lists on paper.
#
# CIVILHUB_BIN            the program; built by cargo where it is not given, with optimisation for CIVILHUB_MILLION
# CIVILHUB_BROWSER_TOOLS  folder of the tools
# CIVILHUB_BROWSER_OUT    folder for exports and, with --screenshots, pictures of the pages
# CIVILHUB_MILLION=N      also measures what shows the whole over N million events, and pages over 100,000 persons and 10,000 alerts
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
tools=${CIVILHUB_BROWSER_TOOLS:-${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/civilhub-browser}
out=${CIVILHUB_BROWSER_OUT:-${CARGO_TARGET_DIR:-target}/browser}
mkdir -p "$tools" "$out"
tools=$(cd "$tools" && pwd)
out=$(cd "$out" && pwd)

# Several may call this at once: one fetches, the others wait.
exec 9>"$tools/lock"
flock 9
scripts/common/install.sh chromium-headless-shell fonts-wqy-zenhei libreoffice-calc-nogui python3 python3-venv >&2
if [ ! -e "$tools/ready-3" ]; then
  command -v npm >/dev/null || scripts/common/install.sh npm
  rm -rf "$tools/venv" "$tools/package"
  python3 -m venv "$tools/venv"
  # Its own browsers are not fetched: they are a command of their own.
  "$tools/venv/bin/pip" install --quiet --disable-pip-version-check playwright==1.66.1 openpyxl==3.1.5 >&2
  (cd "$tools" && npm pack --silent axe-core@4.14.2 >/dev/null && tar xzf axe-core-*.tgz package/axe.min.js && rm axe-core-*.tgz)
  touch "$tools/ready-3"
fi
flock -u 9

# The limits of time over many rows are those of a release.
if [ -n "${CIVILHUB_MILLION:-}" ]; then
  CIVILHUB_BIN=$(scripts/common/optimised.sh)
elif [ -z "${CIVILHUB_BIN:-}" ]; then
  cargo build --bin civilhub
  CIVILHUB_BIN=${CARGO_TARGET_DIR:-target}/debug/civilhub
fi
export CIVILHUB_BIN
exec "$tools/venv/bin/python" tests/browser/suite.py --axe "$tools/package/axe.min.js" --out "$out" "$@"
