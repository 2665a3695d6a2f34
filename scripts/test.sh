#!/usr/bin/env bash
# Runs the whole suite against servers of its own and stops them whatever happens. Arguments go to the test runner.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$here/.."

# The tests use Debian's ODBC drivers, SoftHSM, rsyslog and other third-party programs.
# A test that had to install its server itself would wait for the browser's packages.
"$here/common/install.sh" softhsm2 opensc rsyslog rsyslog-gnutls odbc-postgresql odbc-mariadb openssh-server python3-cryptography sqlite3 curl xz-utils \
  prometheus libfaketime pgbouncer make libssl-dev zlib1g-dev kcat vsftpd libreoffice-calc-nogui
# Compiling first: no server should wait for it.
runner=("$here/ci/nextest.sh" run --workspace --features kafka,faults)
"${runner[@]}" --no-run

# Servers and tests write some 7 GB in half a million files, which a disk takes half a minute to remove. Long forms, and what measures
# a release, stay on the disk.
memory_has_room() {
  [ -w /dev/shm ] && findmnt -no OPTIONS /dev/shm | grep -qv noexec && [ "$(df -BG --output=avail /dev/shm | tail -n 1 | tr -dc 0-9)" -ge 12 ] &&
    awk '/^MemAvailable:/ { exit $2 < 16 * 1024 * 1024 }' /proc/meminfo
}
home=${TMPDIR:-/tmp} settings=${CIVILHUB_PG_SETTINGS:-}
if [ -z "${TMPDIR:-}${CIVILHUB_LONG:-}${CIVILHUB_BIN:-}" ] && memory_has_room 2>/dev/null; then
  home=/dev/shm settings=$'max_wal_size = 1GB\n'$settings
fi
TMPDIR=$(mktemp -d "$home/civilhub.XXXX")
chmod 1777 "$TMPDIR" # the databases may run as other users
export TMPDIR CIVILHUB_SERVERS=$TMPDIR/servers
trap '"$here/servers/servers.sh" down; rm -rf "$TMPDIR"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
variables=$(CIVILHUB_PG_SETTINGS=$settings "$here/servers/servers.sh" up $$)
eval "$variables"
# What is generated is the same in every run, so that a change is judged by itself. Another number tries other values.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-758169}
# Room for one test that computes on each core and one more, and for the two groups that wait: see .config/nextest.toml.
runner+=(--test-threads "$((3 * $(nproc) + 8))")
# The runner would start itself once more before each test, for the sake of a Ctrl-Z at that very moment.
export NEXTEST_DOUBLE_SPAWN=0
# A service or a container has no locale, and drivers of databases mind that.
unset LANG LC_ALL LC_CTYPE
# CIVILHUB_SHOW=1: what the tests print, also when all is well.
[ -z "${CIVILHUB_SHOW:-}" ] || runner+=(--no-capture)
# A test whose name ends in `needs_<thing>` is reported as skipped on a machine that lacks the thing.
skipped=()
command -v micromamba >/dev/null || skipped+=(--skip needs_micromamba)
python3 -c 'import cryptography' 2>/dev/null || skipped+=(--skip needs_cryptography)
unshare --mount mount -t tmpfs tmpfs "$TMPDIR" 2>/dev/null || skipped+=(--skip needs_mount)
[[ " $* " == *' -- '* ]] || skipped=(-- "${skipped[@]}")
"${runner[@]}" "$@" "${skipped[@]}"
