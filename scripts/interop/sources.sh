#!/usr/bin/env bash
# The tests of table sources on databases in the versions that offices have: the oldest and the newest of MySQL and PostgreSQL
# that conda-forge has, each on a free port of loopback.
# Usage: sources.sh [PACKAGE=VERSION...]   for example: sources.sh mysql=5.7 postgresql=18
# Needs micromamba.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../common/lib.sh"
cd "$here/../.."

command -v micromamba >/dev/null || { echo "sources.sh: micromamba is not installed" >&2; exit 1; }
wanted=("$@")
[ $# -gt 0 ] || wanted=(mysql=5.7 mysql-server=8.0 mysql-server=8.4 mysql-server=9 postgresql=9.5 postgresql=18)
tests=("$here/../ci/nextest.sh" run --workspace --features kafka,faults)
"$here/../common/install.sh" make libssl-dev zlib1g-dev unixodbc-dev odbc-postgresql odbc-mariadb postgresql
"${tests[@]}" --no-run

base=$(mktemp -d)
chmod 711 "$base"
server=""
end() {
  [ -z "$server" ] || stop "$server" TERM 15
  server=""
}
trap 'end; rm -rf "$base"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# Starts the MySQL of folder $1 with its files in $2; sets `url`.
mysql_up() {
  local bin=$1/bin port arguments
  port=$(free_port)
  mkdir -p "$2"
  cat >"$2/init.sql" <<SQL
CREATE DATABASE IF NOT EXISTS hub;
CREATE USER hub@'127.0.0.1' IDENTIFIED BY 'of-the-tests';
GRANT ALL ON *.* TO hub@'127.0.0.1' WITH GRANT OPTION;
SQL
  arguments=(--no-defaults "--basedir=$1" "--datadir=$2/data" "--user=$(id -un)")
  "$bin/mysqld" "${arguments[@]}" --initialize-insecure >"$2/log" 2>&1 || { tail -n 40 "$2/log" >&2; exit 1; }
  # What legacy systems have: zero dates are kept.
  setsid "$bin/mysqld" "${arguments[@]}" "--socket=$2/socket" "--pid-file=$2/pid" "--port=$port" --bind-address=127.0.0.1 \
    --skip-name-resolve --sql-mode= "--init-file=$2/init.sql" --innodb-buffer-pool-size=64M --loose-mysqlx=OFF \
    </dev/null >>"$2/log" 2>&1 &
  server=$!
  wait_port "$port" 60 "$server" || { tail -n 40 "$2/log" >&2; exit 1; }
  url=mysql://hub:of-the-tests@127.0.0.1:$port/hub
}

failed=0
report=""
for package in "${wanted[@]}"; do
  folder=$(fetched "$package")
  files=$base/${package//[^a-z0-9]/-}
  case "$package" in
    mysql*)
      version=$("$folder/bin/mysqld" --version | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | head -n 1)
      mysql_up "$folder" "$files"
      # The port opens before the accounts are made.
      sleep 2
      environment=(CIVILHUB_TEST_MYSQL="$url") filter='test(/databases::mariadb::/)' ;;
    postgresql*)
      version=$("$folder/bin/postgres" --version | grep -oE '[0-9]+(\.[0-9]+)+')
      url=$(CIVILHUB_PG_BIN=$folder/bin "$here/../servers/postgres.sh" up "$files")
      server=$(cat "$files/postgres.pid")
      environment=(CIVILHUB_TEST_PG="$url") filter='test(/databases::(postgres|odbc_postgres|odbc_generic)/)' ;;
    *) echo "sources.sh: \`$package\` is neither MySQL nor PostgreSQL" >&2; exit 2 ;;
  esac
  said=passed
  env "${environment[@]}" "${tests[@]}" -E "$filter" || { said=FAILED; failed=1; }
  report+="${package%%=*} $version: $said"$'\n'
  end
done
printf '\n%s' "$report"
exit "$failed"
