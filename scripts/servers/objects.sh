#!/usr/bin/env bash
# A private object store for tests, on loopback: MinIO, or SeaweedFS with CIVILHUB_OBJECTS=seaweedfs.
# Usage: objects.sh up DIR [OWNER]   makes DIR, starts the server with an empty bucket `lake`, prints its address; ends when process OWNER is gone
#        objects.sh start DIR        starts it again after a kill
#        objects.sh pid DIR          prints the process id
#        objects.sh remove DIR       stops it and removes the folder
# The key is `hub`, its secret `of-the-tests`. With CIVILHUB_OBJECTS_TLS, a folder with public.crt and private.key, MinIO speaks TLS.
# Needs micromamba.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../common/lib.sh"
key=hub
secret=of-the-tests

launch() {
  case "$server" in
    minio-server)
      tls=()
      [ -z "$certificates" ] || tls=(--certs-dir "$certificates")
      MINIO_ROOT_USER=$key MINIO_ROOT_PASSWORD=$secret MINIO_BROWSER=off MINIO_UPDATE=off \
        setsid "$program/minio" server --quiet "${tls[@]}" --address "127.0.0.1:$port" "$dir/data" \
        </dev/null >>"$dir/log" 2>&1 & ;;
    seaweedfs)
      # Four servers in one, each with a port for the others beside its own.
      setsid "$program/weed" server -dir="$dir/data" -ip=127.0.0.1 -ip.bind=127.0.0.1 -filer -s3 -s3.port="$port" \
        -s3.config="$dir/keys.json" -volume.max=20 -master.volumeSizeLimitMB=64 "${inner[@]}" </dev/null >>"$dir/log" 2>&1 & ;;
  esac
  echo $! >"$dir/pid"
}

put() { # path below the address, more of curl
  curl -s -k -o /dev/null -w '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 --user "$key:$secret" -X PUT "${@:2}" "$address/$1" || true
}

# Writes an object as a commit is written.
commit() {
  case "$(put "lake/$1" -H 'If-None-Match: *' -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -d ready)" in 200 | 412) ;; *) return 1 ;; esac
}

# Its port is open earlier than it writes. SeaweedFS learns a second after its start that it has to lock, and then needs some twenty
# for the first lock.
ready() {
  for _ in $(seq 150); do
    put lake >/dev/null
    if commit ready; then
      [ "$server" = minio-server ] || { sleep 2; commit locked; } || break
      return
    fi
    alive "$(cat "$dir/pid")" || break
    sleep 0.2
  done
  tail -n 40 "$dir/log" >&2
  echo "objects.sh: the server did not start" >&2
  stop "$(cat "$dir/pid")" TERM 5
  exit 1
}

end() {
  [ ! -f "$dir/pid" ] || stop "$(cat "$dir/pid")" TERM 5
  # This may be the watcher itself: a shell runs its last command in its own process.
  [ ! -f "$dir/watcher" ] || [ "$(cat "$dir/watcher")" = "$BASHPID" ] || stop "$(cat "$dir/watcher")" TERM 2
}

[ $# -ge 2 ] || { sed -n 3,6p "$0" >&2; exit 2; }
verb=$1 dir=$2
shift 2
case "$verb" in
  up)
    server=${CIVILHUB_OBJECTS:-minio-server}
    command -v curl >/dev/null || "$here/../common/install.sh" curl
    program=$(fetched "$server")/bin
    mkdir -p "$dir/data"
    port=$(free_port)
    certificates=${CIVILHUB_OBJECTS_TLS:-}
    address=http${certificates:+s}://127.0.0.1:$port
    inner=()
    if [ "$server" = seaweedfs ]; then
      for name in master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc s3.port.iceberg; do
        inner+=("-$name=$(free_port)")
      done
    fi
    printf 'server=%q\nprogram=%q\nport=%q\naddress=%q\ncertificates=%q\n' "$server" "$program" "$port" "$address" "$certificates" >"$dir/settings"
    printf 'inner=(%s)\n' "${inner[*]}" >>"$dir/settings"
    printf '{"identities":[{"name":"hub","credentials":[{"accessKey":"%s","secretKey":"%s"}],"actions":["Admin"]}]}\n' \
      "$key" "$secret" >"$dir/keys.json"
    launch
    ready
    if [ $# -gt 0 ]; then
      when_gone "$1" "$here/objects.sh" remove "$dir"
      echo "$watcher" >"$dir/watcher"
    fi
    echo "$address" ;;
  start) . "$dir/settings"; launch; ready ;;
  pid) cat "$dir/pid" ;;
  remove) end; rm -rf "$dir" ;;
  *) sed -n 3,6p "$0" >&2; exit 2 ;;
esac
