#!/usr/bin/env bash
# Official libraries which partners use, for the tests. They are kept in a folder outside the tree.
#
# foreign.sh               prints the path of a Python that has them, for foreign.py and read_lake.py
# foreign.sh node FILE     makes types of the description in FILE, checks foreign.ts with them, and prints the path of the program
#
# CIVILHUB_FOREIGN_TOOLS   that folder
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
tools=${CIVILHUB_FOREIGN_TOOLS:-${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/civilhub-foreign}
language=${1:-python}
if [ "$language" = python ]; then
  packages="standardwebhooks==1.4.2 cloudevents==2.2.0 http-message-signatures==3.0.0 zeep==5.0.0 openapi-python-client==0.29.1 ruff cryptography requests duckdb==2.0.1 deltalake==1.8.0 pyarrow"
else
  # openapi-typescript calls TypeScript 5 as a library; 7 checks the types.
  packages="standardwebhooks@1.4.2 cloudevents@10.0.0 openapi-typescript@7.13.0 openapi-fetch@0.17.0 typescript@5.9.3 checker@npm:typescript@7.1.2 @types/node@26.6.13"
fi
home=$tools/$language-$(echo "$packages" | md5sum | cut -c1-8)
mkdir -p "$tools"
# Two tests may want it at one time; one language does not wait for the other.
exec 9>"$tools/$language.lock"
flock 9

# pip needs half a minute to choose among the files of these packages, uv a few seconds. It is told pip's mirror.
with_uv() {
  local index
  python3 -m venv --without-pip "$home" &&
    python3 -m pip --python "$home/bin/python" install --quiet --disable-pip-version-check --no-compile uv==0.14.1 || return
  index=${PIP_INDEX_URL:-$(python3 -m pip config get global.index-url 2>/dev/null || true)}
  [ -z "$index" ] || local -x UV_DEFAULT_INDEX=$index
  "$home/bin/uv" pip install --quiet --no-cache --python "$home/bin/python" "$@"
}

# Where the system has no pip of its own, or only pip knows the way to the packages.
with_pip() {
  python3 -m venv "$home"
  "$home/bin/pip" install --quiet --disable-pip-version-check "$@"
}

if [ "$language" = python ]; then
  if [ ! -e "$home/ready" ]; then
    python3 -c 'import ensurepip, venv' 2>/dev/null || scripts/common/install.sh python3 python3-venv >&2
    # shellcheck disable=SC2086
    { with_uv $packages || with_pip $packages; } >&2
    touch "$home/ready"
  fi
  echo "$home/bin/python"
  exit
fi

# shellcheck source=scripts/common/lib.sh
. scripts/common/lib.sh
with_node
if [ ! -e "$home/ready" ]; then
  mkdir -p "$home"
  echo '{ "private": true, "type": "module" }' >"$home/package.json"
  # shellcheck disable=SC2086
  npm install --prefix "$home" --silent --no-audit --no-fund --ignore-scripts $packages >&2
  touch "$home/ready"
fi
program=$home/$(command -v node | cat - "$2" scripts/interop/foreign.ts | md5sum | cut -c1-8)
if [ ! -x "$program/foreign.ts" ]; then
  rm -rf "$program"
  mkdir "$program"
  echo "#!$(command -v node)" | cat - scripts/interop/foreign.ts >"$program/foreign.ts"
  # Not `api.d.ts`: the types of the description are checked, only those of the libraries are not.
  "$home/node_modules/.bin/openapi-typescript" "$2" --output "$program/api.ts" >&2
  (cd "$home" && node node_modules/checker/bin/tsc --strict --skipLibCheck --noEmit --erasableSyntaxOnly --allowImportingTsExtensions \
    --types node --module nodenext "$program/foreign.ts") >&2
  chmod +x "$program/foreign.ts"
fi
echo "$program/foreign.ts"
