#!/bin/sh
# Creates a private CA, and for each name a key with a certificate signed by it.
#
#   sh ops/certificates.sh DIRECTORY NAME[=HOST,HOST...]...
#
# DIRECTORY/ca.pem is the trust store (ssl.truststore.location), and DIRECTORY/NAME.pem the key store of one node, program
# or person (ssl.keystore.location); both have the type PEM. Without hosts, a certificate is valid for NAME and localhost.
# Existing files are kept: to renew a certificate, move NAME.pem away and run this again.
# Keep ca.key secret: it can sign a certificate for any name. The variable AUTHORITY names another directory for it.
set -eu
if [ $# -lt 2 ]; then
    sed -n '2,10s/^# \{0,1\}//p' "$0" >&2
    exit 1
fi
directory=$1
shift
umask 077
mkdir -p "$directory"
authority=${AUTHORITY:-$directory}
mkdir -p "$authority"
authority=$(cd "$authority" && pwd)
cd "$directory"
work=$(mktemp -d ./.new.XXXXXX)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "certificates.sh: $*" >&2
    exit 1
}
# openssl also reports its progress on standard error.
run_openssl() {
    openssl "$@" 2> "$work/errors" || fail "openssl $1 has failed: $(cat "$work/errors")"
}

# Never replace ca.pem: the existing certificates depend on it.
if [ ! -e ca.pem ]; then
    if [ ! -e "$authority/ca.key" ]; then
        run_openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:named_curve -out "$work/ca.key"
        cp "$work/ca.key" "$authority/ca.key.new"
        mv "$authority/ca.key.new" "$authority/ca.key"
    fi
    run_openssl req -x509 -new -key "$authority/ca.key" -days 3650 -subj "/CN=Our own authority" \
        -addext "basicConstraints=critical,CA:TRUE" -addext "keyUsage=critical,keyCertSign,cRLSign" -out "$work/ca.pem"
    chmod 644 "$work/ca.pem"
    mv "$work/ca.pem" .
    echo "made $directory/ca.pem"
fi

for each in "$@"; do
    name=${each%%=*}
    [ "$name" != ca ] || fail "ca.pem is the trust store: choose another name than ca"
    if [ -e "$name.pem" ]; then
        echo "$directory/$name.pem is there already"
        continue
    fi
    [ -e "$authority/ca.key" ] ||
        fail "$authority/ca.key is missing, so $name.pem cannot be signed: set AUTHORITY to the directory with that key"
    case $each in
        *=*) hosts=${each#*=} ;;
        *) hosts=$name,localhost,127.0.0.1 ;;
    esac
    names=$(echo "$hosts" | tr , '\n' | sed -E -e 's/^([0-9.]+|.*:.*)$/IP:\1/' -e t -e 's/^/DNS:/' | paste -sd , -)
    printf 'subjectAltName=%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$names" > "$work/extensions"
    run_openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$name" \
        -keyout "$work/key" -out "$work/request"
    run_openssl x509 -req -in "$work/request" -CA ca.pem -CAkey "$authority/ca.key" -CAserial "$work/serial" -CAcreateserial -days 365 \
        -extfile "$work/extensions" -out "$work/certificate"
    cat "$work/key" "$work/certificate" ca.pem > "$work/new.pem"
    mv "$work/new.pem" "$name.pem"
    echo "made $directory/$name.pem for $hosts"
done
