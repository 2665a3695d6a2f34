#!/usr/bin/env bash
# Runs shellcheck, ruff, mypy and tsc on every script in the repository that lint_exempt.txt does not list.
# A tool is installed on first use, and only if there is a file for it to check.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/common/lib.sh
. scripts/common/lib.sh

ruff_version=0.17.9
mypy_version=2.5.0
typescript_version=7.1.2
node_types_version=26.6.13
cache=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/civilhub-lint
exempt_list=scripts/ci/lint_exempt.txt
failed=()

# Prints the files that may be scripts, separated by NUL. It does not use git, so it also works in a source archive.
candidates() {
  find . \( -name .git -o -name node_modules -o -name .venv -o -path ./target -o -path ./fuzz/target -o -path ./fuzz/corpus \
    -o -path ./vendor -o -path ./data -o -path ./.run \) -prune -o \
    -type f \( -regex '.*\.\(sh\|bash\|py\|ts\|mts\|cts\)' -o ! -name '*.*' \) -printf '%P\0' | sort -z
}

# Installs a Python tool into a virtual environment of its own. Arguments: name, version.
install_python_tool() {
  local home=$cache/$1-$2
  [ ! -e "$home/ready" ] || return 0
  python3 -c 'import ensurepip, venv' 2>/dev/null || scripts/common/install.sh python3 python3-venv
  python3 -m venv "$home"
  "$home/bin/pip" install --quiet --disable-pip-version-check "$1==$2"
  touch "$home/ready"
}

check_shell() {
  command -v shellcheck >/dev/null || scripts/common/install.sh shellcheck
  shellcheck --external-sources "$@" || failed+=(shellcheck)
}

check_python() {
  local file
  install_python_tool ruff "$ruff_version"
  "$cache/ruff-$ruff_version/bin/ruff" check --quiet --no-cache --target-version py311 "$@" || failed+=(ruff)
  # One run for each file, because scripts in different folders may have the same module name.
  for file in "$@"; do
    case "/$file" in */tests/* | */test_*.py | *_test.py) continue ;; esac
    install_python_tool mypy "$mypy_version"
    # Errors in imported files are silenced, because those files may be exempt.
    "$cache/mypy-$mypy_version/bin/mypy" --strict --follow-imports=silent --no-error-summary --python-version 3.11 \
      --cache-dir /dev/null "$file" || failed+=(mypy)
  done
}

check_typescript() {
  local home=$cache/typescript-$typescript_version-node-$node_types_version
  with_node
  if [ ! -e "$home/ready" ]; then
    command -v npm >/dev/null || scripts/common/install.sh npm
    npm install --prefix "$home" --silent --no-audit --no-fund --ignore-scripts \
      "typescript@$typescript_version" "@types/node@$node_types_version"
    touch "$home/ready"
  fi
  # Node.js runs TypeScript by stripping the types, so only erasable syntax is allowed.
  "$home/node_modules/.bin/tsc" --noEmit --ignoreConfig --strict --erasableSyntaxOnly --verbatimModuleSyntax \
    --allowImportingTsExtensions --target esnext --lib esnext --module preserve --moduleDetection force --skipLibCheck \
    --typeRoots "$home/node_modules/@types" --types node "$@" || failed+=(tsc)
}

declare -A exempt
while read -r file; do
  case "$file" in '' | '#'*) continue ;; esac
  exempt[$file]=1
  if [ ! -f "$file" ]; then
    echo "$exempt_list: $file does not exist. Update or remove its line." >&2
    failed+=("$exempt_list")
  fi
done <"$exempt_list"

shell=() python=() typescript=()
while IFS= read -r -d '' file; do
  [ -z "${exempt[$file]:-}" ] || continue
  case "$file" in
    *.sh | *.bash) shell+=("$file") ;;
    *.py) python+=("$file") ;;
    *.ts | *.mts | *.cts) typescript+=("$file") ;;
    *)
      # A file without an extension is classified by its shebang.
      LC_ALL=C read -r -n 100 shebang <"$file" || true
      if [[ $shebang =~ ^#!.*[/\ ](ba|da)?sh($|\ ) ]]; then shell+=("$file"); fi
      if [[ $shebang =~ ^#!.*python ]]; then python+=("$file"); fi
      ;;
  esac
done < <(candidates)

[ ${#shell[@]} = 0 ] || check_shell "${shell[@]}"
[ ${#python[@]} = 0 ] || check_python "${python[@]}"
[ ${#typescript[@]} = 0 ] || check_typescript "${typescript[@]}"

if [ ${#failed[@]} -gt 0 ]; then
  echo "lint_scripts.sh: failed: ${failed[*]}" >&2
  exit 1
fi
