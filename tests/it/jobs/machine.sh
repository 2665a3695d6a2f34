# The server on which the pages are followed: its folders lie below $MACHINE, and one process stands for the service.
set -Eeuo pipefail
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
useradd() { :; }
install() { command install --directory "${@: -1}"; }
# An example that becomes a partner gets a term that holds on whatever day this runs.
mv() {
  if [[ $1 == */partners/examples/*.toml ]]; then sed -i 's/^valid_to = "2.*/valid_to = "2099-12-31"/' "$1"; fi
  command mv "$@"
}
sudo() {
  if [ "$1" = -u ]; then shift 2; fi
  "$@"
}
# Beside a hub that has just started the queues were counted a moment ago: the books may show a gap that is none.
soon() {
  for _ in $(seq 30); do
    if "$@" >/dev/null; then return; fi
    sleep 1
  done
  "$@"
}
systemctl() {
  local pid=$MACHINE/civilhub.pid
  if [[ $1 =~ ^(stop|restart)$ ]] && [ -e "$pid" ]; then
    kill "$(cat "$pid")"
    while kill -0 "$(cat "$pid")" 2>/dev/null; do sleep 0.1; done
    rm "$pid"
  fi
  [ "$1" != stop ] || return 0
  (cd "$MACHINE/var/lib/civilhub" && exec civilhub serve) >>"$MACHINE/log" 2>&1 &
  echo $! >"$pid"
  for _ in $(seq 300); do
    if curl -fs "http://$CIVILHUB__HTTP__LISTEN/readyz" >/dev/null; then return; fi
    sleep 0.2
  done
  tail "$MACHINE/log"
  return 1
}
mkdir -p "$MACHINE/var/lib" "$MACHINE/var/backups"
