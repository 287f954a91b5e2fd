#!/bin/sh
# Creates certificates for a cluster in the directory `tls`, with OpenSSL or LibreSSL. The first run also
# creates the CA. A role is `member`, `operator` or `client`, and no two processes may have the same name
# unless they share the certificate. A run that fails adds no key or certificate, so you can repeat it.
# A run that overlaps another in the same directory is refused.
#
#   sh make-certificates.sh CLUSTER ROLE:NAME...
set -eu

# Otherwise Git Bash rewrites the subject "/CN=..." into a Windows path.
export MSYS_NO_PATHCONV=1

fail() {
  echo "$1" >&2
  exit 2
}

# Only such a name can be revoked, and only such a name is safe in a URI and as a file name.
check_name() {
  case $1 in '' | *[!A-Za-z0-9._-]*) fail 'A name may have only letters, digits, ".", "_" and "-"' ;; esac
}

# Writes the key and the certificate of $1 into $staging, for the subject $2 and with the extensions $3. The
# other arguments say who signs it.
issue() {
  file=$staging/$1 subject=$2 issued="$issued $1"
  printf '%b\n' "$3" >"$file.ext"
  shift 3
  (umask 077 && openssl ecparam -name prime256v1 -genkey -noout -out "$file.key")
  openssl req -new -sha256 -key "$file.key" -subj "/CN=$subject" -out "$file.csr"
  openssl x509 -req -sha256 -in "$file.csr" -extfile "$file.ext" -out "$file.crt" "$@"
  # On a full disk, OpenSSL can succeed without having written the certificate.
  openssl x509 -in "$file.crt" -noout
}

[ $# -ge 2 ] || fail 'Usage: sh make-certificates.sh CLUSTER ROLE:NAME...'
cluster=$1
shift
check_name "$cluster"
mkdir -p tls

# The new files stay in this directory until all are signed. It is also the lock, without which two first
# runs would each create a CA. The trap comes later, so that a refused run does not delete another's lock.
staging=tls/staging
mkdir -m 700 "$staging" || fail "Cannot create $staging. If it exists, another run is in progress or was killed.
Wait until no run is in progress, delete $staging if it is still there, and repeat this command"
trap 'rm -rf "$staging"' EXIT
trap 'exit 1' HUP INT PIPE TERM
issued='' ca=tls/ca

# Each CA gets another subject, so that a peer can tell two of them apart during a rotation.
if [ ! -e tls/ca.crt ] && [ ! -e tls/ca.key ]; then
  ca=$staging/ca
  issue ca "quorate CA $(openssl rand -hex 4)" 'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign' \
    -signkey "$ca.key" -days 3650
fi
[ -e "$ca.crt" ] && [ -e "$ca.key" ] || fail 'To issue a certificate, put both ca.crt and ca.key into tls'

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
  [ ! -e "$staging/$name.crt" ] || fail "The name $name is given twice"
  # A common name has at most 64 characters. Only the URI identifies the process.
  issue "$name" "$(printf %.64s "$name")" "subjectAltName=URI:$scheme://$cluster/$name\nextendedKeyUsage=$usage" \
    -CA "$ca.crt" -CAkey "$ca.key" -CAserial "$staging/ca.srl" -CAcreateserial -days 365
done

# An interruption from here on would leave only some of the files, or half of the CA.
trap '' HUP INT TERM
for name in $issued; do
  mv "$staging/$name.key" "$staging/$name.crt" tls
done
