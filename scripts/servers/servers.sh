#!/usr/bin/env bash
# RabbitMQ, PostgreSQL and MariaDB for the tests, in a folder of their own.
# Usage: servers.sh up [OWNER]  starts all unless they run, and prints the variables to export: eval "$(scripts/servers/servers.sh up)"; what it starts ends when process OWNER is gone
#        servers.sh env         prints them again
#        servers.sh down        stops all and removes their files, and the folder if it holds nothing else
# The folder is CIVILHUB_SERVERS, or civilhub-servers-<user> among the temporary files.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../common/lib.sh"
base=${CIVILHUB_SERVERS:-${TMPDIR:-/tmp}/civilhub-servers-$(id -u)}

# Differs after a new start of the machine, or of a container: by the time at which its first process began.
boot() {
  cat /proc/sys/kernel/random/boot_id 2>/dev/null || true
  sed 's/.*) //' /proc/1/stat 2>/dev/null | cut -d ' ' -f 20 || true
}

rebooted() {
  [ -f "$base/boot" ] && [ "$(cat "$base/boot")" != "$(boot)" ]
}

running() {
  [ -f "$base/env" ] && ! rebooted || return 1
  for name in rabbit postgres mariadb; do
    alive "$(cat "$base/$name/$name.pid" 2>/dev/null)" || return 1
  done
}

down() {
  # The process ids are those of others by now.
  ! rebooted || rm -f "$base"/{rabbit,postgres,mariadb}/*.pid "$base/watcher.pid"
  [ ! -f "$base/watcher.pid" ] || [ "$(cat "$base/watcher.pid")" = "$BASHPID" ] || stop "$(cat "$base/watcher.pid")" TERM 2
  [ -d "$base/rabbit" ] && "$here/rabbit.sh" down "$base/rabbit"
  [ -d "$base/postgres" ] && "$here/postgres.sh" remove "$base/postgres"
  [ -d "$base/mariadb" ] && "$here/mariadb.sh" down "$base/mariadb"
  rm -rf "$base"/{rabbit,mariadb}
  rm -f "$base"/{postgres.url,mariadb.url,env,boot,watcher.pid}
  [ ! -d "$base" ] || rmdir --ignore-fail-on-non-empty "$base"
}

case "${1:-}" in
  up)
    if running; then cat "$base/env"; exit; fi
    if [ -f "$base/env" ] || rebooted; then
      [ -f "$base/boot" ] || echo unknown >"$base/boot" # then no process id is trusted
      down
    fi
    trap 'down' ERR INT TERM
    mkdir -p -m 711 "$base"
    chmod go+x "$base" # the databases may run as other users
    boot >"$base/boot"
    # The one takes the other's waiting time.
    "$here/../common/install.sh" rabbitmq-server postgresql mariadb-server
    # The suite leaves hundreds of databases behind: autovacuum would visit each of them every minute, and checkpoints would flush
    # 900 files for each. Commits are flushed all the same. Long forms live to need both.
    short=$'autovacuum_naptime = 10min\ncheckpoint_timeout = 1h\nmax_wal_size = 8GB\n'
    [ -n "${CIVILHUB_LONG:-}" ] || export CIVILHUB_PG_SETTINGS=$short${CIVILHUB_PG_SETTINGS:-}
    "$here/postgres.sh" up "$base/postgres" >"$base/postgres.url" &
    postgres=$!
    "$here/mariadb.sh" up "$base/mariadb" >"$base/mariadb.url" &
    mariadb=$!
    amqp=$("$here/rabbit.sh" up "$base/rabbit")
    wait "$postgres"
    wait "$mariadb"
    printf 'export CIVILHUB_TEST_AMQP=%q\nexport CIVILHUB_TEST_PG=%q\nexport CIVILHUB_TEST_MYSQL=%q\n' \
      "$amqp" "$(cat "$base/postgres.url")" "$(cat "$base/mariadb.url")" >"$base/env"
    if [ $# -gt 1 ]; then
      when_gone "$2" "$here/servers.sh" down
      echo "$watcher" >"$base/watcher.pid"
    fi
    cat "$base/env" ;;
  env)
    running || { echo "servers.sh: the servers do not run; \`servers.sh up\` starts them" >&2; exit 1; }
    cat "$base/env" ;;
  down) down ;;
  *) sed -n 3,6p "$0" >&2; exit 2 ;;
esac
