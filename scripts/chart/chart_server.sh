#!/usr/bin/env bash
# Runs a command beside a real API server of Kubernetes with its etcd, both on free ports of the loopback and stopped with the
# command. There are no controllers and no nodes: objects are checked and kept, and nothing comes of them.
#
# Usage: chart_server.sh FOLDER COMMAND…      FOLDER keeps the programs, 500 MB; KUBECONFIG names the server to the command
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. scripts/common/lib.sh
programs=$1/kubernetes-server
shift

if ! command -v micromamba >/dev/null; then
  echo "left out: micromamba is not installed, so there is no API server to ask" >&2
  exit 0
fi
if [ ! -e "$programs/ready" ]; then
  rm -rf "$programs"
  micromamba create -y -q -p "$programs" -c conda-forge kubernetes-server etcd >&2
  touch "$programs/ready"
fi

command -v openssl >/dev/null || scripts/common/install.sh openssl
folder=$(mktemp -d)
etcd='' server=''
finish() {
  [ -z "$server" ] || stop "$server" TERM 10
  [ -z "$etcd" ] || stop "$etcd" TERM 10
  rm -rf "$folder"
}
trap finish EXIT
trap 'exit 1' INT TERM

clients=$(free_port) peers=$(free_port)
"$programs/bin/etcd" --data-dir "$folder/etcd" --unsafe-no-fsync --initial-cluster "default=http://127.0.0.1:$peers" \
  --listen-client-urls "http://127.0.0.1:$clients" --advertise-client-urls "http://127.0.0.1:$clients" \
  --listen-peer-urls "http://127.0.0.1:$peers" --initial-advertise-peer-urls "http://127.0.0.1:$peers" >"$folder/etcd.log" 2>&1 &
etcd=$!
wait_port "$clients" 30 "$etcd" || { tail -5 "$folder/etcd.log" >&2; exit 1; }

port=$(free_port)
token=$(openssl rand -hex 16)
echo "$token,chart,chart,system:masters" >"$folder/tokens"
openssl genrsa -out "$folder/accounts.key" 2048 2>/dev/null
"$programs/bin/kube-apiserver" --etcd-servers "http://127.0.0.1:$clients" --cert-dir "$folder/certificates" \
  --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port "$port" --endpoint-reconciler-type none \
  --service-cluster-ip-range 10.0.0.0/24 --authorization-mode RBAC --token-auth-file "$folder/tokens" \
  --service-account-issuer https://kubernetes.default.svc --service-account-key-file "$folder/accounts.key" \
  --service-account-signing-key-file "$folder/accounts.key" >"$folder/server.log" 2>&1 &
server=$!
wait_port "$port" 60 "$server" || { tail -5 "$folder/server.log" >&2; exit 1; }

cat >"$folder/kubeconfig" <<E
apiVersion: v1
kind: Config
clusters: [{name: chart, cluster: {server: "https://127.0.0.1:$port", certificate-authority: "$folder/certificates/apiserver.crt"}}]
users: [{name: chart, user: {token: "$token"}}]
contexts: [{name: chart, context: {cluster: chart, user: chart}}]
current-context: chart
E
KUBECONFIG=$folder/kubeconfig "$@"
