#!/usr/bin/env bash
# Installs a Debian or RPM package on a bare Debian 12 as docs/install.md says, and waits for a record. It then tests an upgrade
# and the removal. The system is a folder with its own systemd, processes and network, and has no unixODBC.
# Usage: package_test.sh PACKAGE
set -euo pipefail
[ "$(id -u)" = 0 ] || exec sudo "$0" "$@"
package=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/common/lib.sh
. scripts/common/lib.sh
scripts/common/install.sh mmdebstrap systemd-container

work=$(mktemp -d)
tree=$work/debian
machine=
finish() {
  [ -z "$machine" ] || stop "$machine" TERM 60
  rm -rf --one-file-system "$work"
}
trap finish EXIT
step() { printf '%4ds  %s\n' "$SECONDS" "$*" >&2; }
fail() { echo "package_test.sh: $*" >&2; on journalctl --unit civilhub --no-pager --lines 20 >&2 || true; exit 1; }

step "a bare Debian 12"
# What the package needs comes with the tree: later there is no network.
case $package in
  *.rpm) needs=rpm,passwd ;;
  *) needs=$(dpkg-deb --field "$package" Depends | sed 's/([^)]*)//g; s/ //g') ;;
esac
mmdebstrap --quiet --variant=minbase --include="$needs,dbus,sudo,systemd-sysv" bookworm "$tree"
echo "127.0.0.1 localhost $(hostname)" >"$tree/etc/hosts"
install -D -m 644 adapters/funeral/samples/hh.170703.dbf "$tree/mnt/exchange/HH201707.DBF"
cp "$package" "$tree/root/"
systemd-nspawn --quiet --boot --register=no --keep-unit --private-network --resolv-conf=off --console=pipe --directory "$tree" \
  </dev/null >"$work/console" 2>&1 &
machine=$!

on() { # runs a command there, in the folder of root
  env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive \
    nsenter --target "$(pgrep --parent "$machine")" --all sh -c 'cd; exec "$@"' sh "$@"
}
books() { on sudo -u civilhub civilhub books -o json; }
rights() { on stat -c '%a %U:%G' "$1"; }
process() { on systemctl show --property MainPID --value civilhub; }
for _ in $(seq 60); do
  state=$(on systemctl is-system-running 2>/dev/null) && break
  alive "$machine" || break
  sleep 1
done
[ "${state:-}" = running ] || { cat "$work/console" >&2; fail "this Debian does not run: ${state:-}"; }

step "from the package to the first record, as the page says"
job=$(awk '/<!-- job: package -->/ { found = 1; getline; next } /^```/ { found = 0 } found' docs/install.md)
[ -n "$job" ] || fail "docs/install.md has no job \`package\`"
# Debian's rpm database is empty, so it knows no package that provides the C library.
[[ $package != *.rpm ]] || job="rpm --install --nodeps civilhub-*.rpm"$'\n'${job#*$'\n'}
# The last line looks at the books, which takes a few seconds to be worth it.
# With the umask of a hardened server.
on bash -euxc "umask 077; ${job%$'\n'*}" >&2 || fail "the page does not hold"
for _ in $(seq 60); do
  delivered=$(books 2>/dev/null | grep -c '"delivered": *3') && break
  sleep 1
done
[ "${delivered:-0}" -gt 0 ] || fail "no record has arrived: $(books 2>&1)"
on bash -euxc "${job##*$'\n'}"
[ "$(rights /etc/civilhub/secrets.env)" = "640 root:civilhub" ] || fail "secrets: $(rights /etc/civilhub/secrets.env)"
[ "$(rights /var/lib/civilhub)" = "700 civilhub:civilhub" ] || fail "data: $(rights /var/lib/civilhub)"
[ -s "$tree/usr/share/civilhub/manual/zh/index.html" ] || fail "the manual is missing"
told=$(on systemd-analyze verify --man=no civilhub.service civilhub@router.service 2>&1) || fail "$told"
[ -z "$told" ] || fail "$told"

step "a reload"
first=$(process)
on systemctl reload civilhub
sleep 1
[ "$(process)" = "$first" ] || fail "the reload ended the service"

step "a higher version over it"
on chmod 711 /var/lib/civilhub
before=$(books)
configuration=$(md5sum "$tree/etc/civilhub/civilhub.toml")
if [[ $package == *.rpm ]]; then
  on sh -c 'rpm --upgrade --force --nodeps civilhub-*.rpm'
  [ "$(md5sum "$tree/etc/civilhub/civilhub.toml")" = "$configuration" ] || fail "the configuration was replaced"
  case $(process) in 0 | "$first") fail "the service was not restarted" ;; esac
  [ "$(rights /var/lib/civilhub)" = "711 civilhub:civilhub" ] || fail "data: $(rights /var/lib/civilhub)"
  [ "$(books)" = "$before" ] || fail "the reconciliation differs: $(books)"
  step "removal"
  on rpm --erase civilhub
  [ "$(process)" = 0 ] || fail "the service still runs"
  [ -s "$tree/var/lib/civilhub/data/hub.db" ] || fail "the removal deleted the data"
  step "the package is good"
  exit
fi
dpkg-deb --raw-extract "$package" "$work/next"
sed -i 's/^Version: .*/&+next/' "$work/next/DEBIAN/control"
echo "# A new line of the package." >>"$work/next/etc/civilhub/secrets.env"
dpkg-deb --root-owner-group -Znone --build "$work/next" "$tree/root/next.deb" >&2
on apt-get -qq install ./next.deb >&2
case $(process) in 0 | "$first") fail "the service was not started again" ;; esac
[ "$(md5sum "$tree/etc/civilhub/civilhub.toml")" = "$configuration" ] || fail "the configuration is another one"
grep -q "new line" "$tree/etc/civilhub/secrets.env" || fail "an unchanged file did not follow the package"
[ "$(rights /etc/civilhub/secrets.env)" = "640 root:civilhub" ] || fail "secrets: $(rights /etc/civilhub/secrets.env)"
[ "$(rights /var/lib/civilhub)" = "711 civilhub:civilhub" ] || fail "data: $(rights /var/lib/civilhub)"
[ "$(books)" = "$before" ] || fail "the books differ: $(books)"

step "drop folders that a group fills"
on install --directory --group civilhub --mode 2770 /srv/inbox
echo CIVILHUB__PATHS__INBOX=/srv/inbox >>"$tree/etc/civilhub/secrets.env"
on systemctl restart civilhub
for _ in $(seq 60); do
  made=$(rights /srv/inbox/funeral 2>/dev/null) && [ "${made%% *}" = 2770 ] && break
  sleep 1
done
[ "$made" = "2770 civilhub:civilhub" ] || fail "the senders are shut out: $made"

step "removal and purge"
on apt-get -qq remove civilhub >&2
[ "$(process)" = 0 ] || fail "the service still runs"
[ ! -e "$tree/usr/bin/civilhub" ] || fail "the program is still there"
[ -s "$tree/etc/civilhub/civilhub.toml" ] || fail "the removal took the configuration"
echo key >"$tree/etc/civilhub/keys.json"
on apt-get -qq purge civilhub 2>&1 | tee "$work/purge" >&2
left=$(cd "$tree/etc/civilhub" && find . ! -type d | sort | xargs) || true
[ "$left" = "./keys.json ./partners/bigdata-platform.toml" ] || fail "the purge left other files than the operator's: $left"
[ -z "$(find "$tree/etc/systemd" -name "civilhub*")" ] || fail "the purge left the service enabled"
[ -s "$tree/var/lib/civilhub/data/hub.db" ] || fail "the purge took the data"
grep -q "/var/lib/civilhub stays" "$work/purge" || fail "the purge says nothing of the data"
step "the package is good"
