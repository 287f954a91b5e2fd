#!/bin/sh
# Creates certificates for a cluster in the directory `tls`, with OpenSSL or LibreSSL. The first run also
# creates the CA. A role is `member`, `operator` or `client`, and no two processes may have the same name
# unless they share the certificate.
#
#   sh make-certificates.sh CLUSTER ROLE:NAME...
set -eu

fail() {
  echo "$1" >&2
  exit 2
}

# Only such a name can be revoked, and only such a name is safe in a URI and as a file name.
check_name() {
  case $1 in '' | *[!A-Za-z0-9._-]*) fail 'A name may have only letters, digits, ".", "_" and "-"' ;; esac
}

# Writes the key and the certificate of $1, for the subject $2 and with the extensions $3. The other
# arguments say who signs it.
issue() {
  file=tls/$1 subject=$2
  printf '%b\n' "$3" >"$file.ext"
  shift 3
  (umask 077 && openssl ecparam -name prime256v1 -genkey -noout -out "$file.key")
  openssl req -new -sha256 -key "$file.key" -subj "/CN=$subject" -out "$file.csr"
  openssl x509 -req -sha256 -in "$file.csr" -extfile "$file.ext" -out "$file.crt" "$@"
  rm "$file.csr" "$file.ext"
}

[ $# -ge 2 ] || fail 'Usage: sh make-certificates.sh CLUSTER ROLE:NAME...'
cluster=$1
shift
check_name "$cluster"
mkdir -p tls

# Each CA gets another subject, so that a peer can tell two of them apart during a rotation.
if [ ! -e tls/ca.crt ] && [ ! -e tls/ca.key ]; then
  issue ca "quorate CA $(openssl rand -hex 4)" 'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign' \
    -signkey tls/ca.key -days 3650
fi
[ -e tls/ca.crt ] && [ -e tls/ca.key ] || fail 'To issue a certificate, put both ca.crt and ca.key into tls'

for argument; do
  name=${argument#*:}
  case $argument in
    member:*) scheme=quorate usage=serverAuth,clientAuth ;;
    operator:*) scheme=quorate-admin usage=clientAuth ;;
    client:*) scheme=quorate-client usage=clientAuth ;;
    *) fail 'Expected member:NAME, operator:NAME or client:NAME' ;;
  esac
  check_name "$name"
  [ "$name" != ca ] || fail 'The name ca is taken by the CA'
  [ ! -e "tls/$name.crt" ] || fail "tls/$name.crt exists. To renew it, delete it first"
  # A common name has at most 64 characters. Only the URI identifies the process.
  issue "$name" "$(printf %.64s "$name")" "subjectAltName=URI:$scheme://$cluster/$name\nextendedKeyUsage=$usage" \
    -CA tls/ca.crt -CAkey tls/ca.key -CAserial tls/ca.srl -CAcreateserial -days 365
done
