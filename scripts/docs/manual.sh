#!/usr/bin/env bash
# Builds the manual as a static site in both languages. It fails on a broken link, or a page that the navigation lacks.
# Usage: manual.sh FOLDER
set -euo pipefail
out=$(realpath -m "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/common/lib.sh
. scripts/common/lib.sh

# jieba splits Chinese text into words for the search, and iframe-worker runs the search on file:// pages.
python_packages=(mkdocs==1.6.1 mkdocs-material==9.8.4 jieba==0.42.1)
node_packages=(mermaid@13.0.0 iframe-worker@1.0.4)
tools=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/civilhub-manual-$(cksum <<<"${python_packages[*]} ${node_packages[*]}" | cut -d ' ' -f 1)
if [ ! -e "$tools/ready" ]; then
  python3 -c 'import ensurepip, venv' 2>/dev/null || scripts/common/install.sh python3 python3-venv
  python3 -m venv "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check "${python_packages[@]}"
  with_node
  command -v npm >/dev/null || scripts/common/install.sh npm
  for package in "${node_packages[@]}"; do
    mkdir -p "$tools/${package%@*}"
    tar xzf "$tools/$(npm pack --silent --pack-destination "$tools" "$package")" -C "$tools/${package%@*}" --strip-components 1
  done
  touch "$tools/ready"
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for language in en zh; do
  "$tools/bin/python" scripts/docs/stage.py $language "$work/$language"
  assets=$work/$language/pages/assets
  install -Dm644 "$tools/mermaid/dist/mermaid.min.js" "$assets/mermaid.min.js"
  install -m644 "$tools/iframe-worker/shim/index.js" "$assets/iframe-worker.js"
  cat "$tools"/{mermaid,iframe-worker}/LICENSE >"$assets/licences.txt"
  "$tools/bin/mkdocs" build --strict --config-file "$work/$language/mkdocs.yml" --site-dir "$out/$language" >"$work/log" 2>&1 || {
    cat "$work/log" >&2
    exit 1
  }
done
find "$out"/{en,zh} -name '*.map' -delete
cat >"$out/index.html" <<'HTML'
<!doctype html>
<html lang="zh-CN">
<meta charset="utf-8">
<meta http-equiv="refresh" content="0; url=zh/index.html">
<title>civilhub</title>
<a href="zh/index.html">中文</a> <a href="en/index.html">English</a>
</html>
HTML
echo "The manual is at $out/index.html"
