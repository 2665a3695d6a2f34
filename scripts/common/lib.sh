# Shared by the server scripts; sourced, not run.

# Fetches a program from conda-forge once, by its package; prints its folder. Needs micromamba (https://mamba.readthedocs.io). The
# programs stay in CIVILHUB_PROGRAMS, or in /var/tmp.
fetched() {
  local home=${CIVILHUB_PROGRAMS:-/var/tmp/civilhub-programs-$(id -u)}
  mkdir -p "$home"
  (
    # Of several that ask at once one fetches.
    flock 9
    [ -s "$home/$1/conda-meta/history" ] || micromamba create -y -q -p "$home/$1" -c conda-forge "$1" >&2
  ) 9>"$home/$1.lock"
  echo "$home/$1"
}

# Puts Node.js 26, which runs TypeScript as it is, and npm on the path. Debian 12 has Node.js 18: there it comes from conda-forge, and
# without micromamba from the registry of npm.
with_node() {
  local least=26 home
  [ "$(node -p "parseInt(process.versions.node) >= $least" 2>/dev/null)" != true ] || return 0
  if command -v micromamba >/dev/null; then
    home=$(fetched "nodejs=$least")
  else
    command -v npm >/dev/null || scripts/common/install.sh npm
    home=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/civilhub-node-$least
    [ -x "$home/node_modules/node/bin/node" ] || npm install --prefix "$home" --silent --no-audit --no-fund --ignore-scripts \
      "node@npm:node-linux-$(node -p process.arch)@$least" >&2
    home=$home/node_modules/node
  fi
  PATH=$home/bin:$PATH
}

# A free odd port below the range that the kernel hands out by itself. A server may need seconds before it listens, so the port
# is claimed for an hour: no other that starts beside it gets the same.
free_port() {
  local port claims=${TMPDIR:-/tmp}/civilhub-ports-$UID
  mkdir -p "$claims"
  find "$claims" -mindepth 1 -mmin +60 -delete 2>/dev/null || true
  RANDOM=$((BASHPID * 7919 ^ $(date +%N | sed 's/^0*//')))
  for _ in $(seq 100); do
    port=$((20001 + 2 * (RANDOM % 6000)))
    mkdir "$claims/$port" 2>/dev/null || continue
    (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || { echo "$port"; return; }
  done
  echo "no free port" >&2
  return 1
}

# Waits up to $2 seconds until something listens on port $1, as long as process $3 lives.
wait_port() {
  for _ in $(seq $(($2 * 5))); do
    (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null && return
    alive "$3" || return 1
    sleep 0.2
  done
  return 1
}

# A zombie does not count as alive. It is asked ten times a second, so without a process of its own where that is possible.
alive() {
  local stat=
  if [ -d /proc/self ]; then
    read -r stat 2>/dev/null <"/proc/${1:-0}/stat" || return 1
    stat=${stat##*) }
  else
    stat=$(ps -o stat= -p "$1" 2>/dev/null)
  fi
  case "$stat" in "" | Z*) return 1 ;; esac
}

# Stops process $1 with signal $2, after $3 seconds with KILL.
stop() {
  alive "$1" || return 0
  kill "-$2" "$1" 2>/dev/null || return 0
  for _ in $(seq $(($3 * 10))); do
    alive "$1" || return 0
    sleep 0.1
  done
  kill -KILL "$1" 2>/dev/null || true
}

# Runs "$@" when process $1 is gone: a test that is killed must not leave servers behind.
when_gone() {
  local owner=$1
  shift
  (
    trap '' HUP INT
    while alive "$owner"; do sleep 2; done
    "$@"
  ) </dev/null >/dev/null 2>&1 &
  watcher=$!
}
