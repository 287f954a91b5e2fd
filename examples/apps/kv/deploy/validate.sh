#!/usr/bin/env bash
# Validates the Compose file with Compose, and the Kubernetes manifests with a temporary API server. Starts no
# container. Exits with 0 if the files are valid, 1 if they are not, and 2 if the validation cannot run.
set -euo pipefail
cd "$(dirname "$0")"

fail() {
  echo "$2" >&2
  exit "$1"
}

compose=(docker compose)
"${compose[@]}" version &>/dev/null || compose=(docker-compose)
for program in "${compose[0]}" etcd kube-apiserver kubectl openssl; do
  command -v "$program" >/dev/null || fail 2 "Cannot validate the deployment files: $program is not installed"
done

config() {
  QUORATE_SECRET=$1 QUORATE_KV_TOKEN=$2 "${compose[@]}" --env-file /dev/null -f docker-compose.yml config --quiet
}
config secret token || fail 1 'docker-compose.yml is invalid'
if config '' token 2>/dev/null || config secret '' 2>/dev/null; then
  fail 1 'docker-compose.yml must require both the secret and the token'
fi
echo 'docker-compose.yml is valid'

directory=$(mktemp -d)
trap 'kill -KILL $(jobs -p) 2>/dev/null || true; wait 2>/dev/null; rm -rf "$directory"' EXIT
port=$((20000 + RANDOM % 10000))
token=$(openssl rand -hex 16)
openssl genrsa -out "$directory/key.pem" 2048 2>/dev/null
echo "$token,admin,admin,system:masters" >"$directory/tokens.csv"

etcd_url=http://127.0.0.1:$((port + 1))
etcd --data-dir "$directory/etcd" --listen-client-urls "$etcd_url" --advertise-client-urls "$etcd_url" \
  --listen-peer-urls "http://127.0.0.1:$((port + 2))" --log-level error &>>"$directory/log" &
kube-apiserver --etcd-servers "$etcd_url" --bind-address 127.0.0.1 --secure-port "$port" \
  --advertise-address 192.0.2.1 --service-cluster-ip-range 10.0.0.0/24 --cert-dir "$directory" \
  --token-auth-file "$directory/tokens.csv" --authorization-mode RBAC --service-account-issuer https://localhost \
  --service-account-key-file "$directory/key.pem" --service-account-signing-key-file "$directory/key.pem" \
  &>>"$directory/log" &

kubectl=(kubectl --kubeconfig /dev/null --cache-dir "$directory/cache" --server "https://127.0.0.1:$port"
  --token "$token" --certificate-authority "$directory/apiserver.crt" --tls-server-name kubernetes)
until "${kubectl[@]}" get --raw /readyz &>/dev/null; do
  ((SECONDS < 120)) || fail 2 "The API server did not start: $(tail -n 5 "$directory/log")"
  sleep 1
done

"${kubectl[@]}" create namespace kv >/dev/null
# Pods need this account, and no controller runs to create it.
"${kubectl[@]}" create serviceaccount default --namespace kv >/dev/null
# A violation of the restricted Pod Security Standard causes a warning, as does a deprecated API.
"${kubectl[@]}" label namespace kv pod-security.kubernetes.io/warn=restricted >/dev/null
"${kubectl[@]}" apply --namespace kv --validate=strict --warnings-as-errors \
  -f kubernetes.yaml -f kubernetes-restore.yaml ||
  fail 1 'The Kubernetes manifests are invalid'
echo "The manifests are valid for $(kube-apiserver --version)"
