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

if [ ! -e "$authority/ca.key" ]; then
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj "/CN=Our own authority" \
        -addext "basicConstraints=critical,CA:TRUE" -addext "keyUsage=critical,keyCertSign,cRLSign" \
        -keyout "$work/ca.key" -out "$work/ca.pem" 2> /dev/null
    chmod 644 "$work/ca.pem"
    mv "$work/ca.pem" .
    cp "$work/ca.key" "$authority/ca.key"
    echo "made $directory/ca.pem"
fi

for each in "$@"; do
    name=${each%%=*}
    if [ -e "$name.pem" ]; then
        echo "$directory/$name.pem is there already"
        continue
    fi
    case $each in
        *=*) hosts=${each#*=} ;;
        *) hosts=$name,localhost,127.0.0.1 ;;
    esac
    names=$(echo "$hosts" | tr , '\n' | sed -E -e 's/^([0-9.]+|.*:.*)$/IP:\1/' -e t -e 's/^/DNS:/' | paste -sd , -)
    printf 'subjectAltName=%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$names" > "$work/extensions"
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$name" \
        -keyout "$work/key" -out "$work/request" 2> /dev/null
    openssl x509 -req -in "$work/request" -CA ca.pem -CAkey "$authority/ca.key" -CAserial "$work/serial" -CAcreateserial -days 365 \
        -extfile "$work/extensions" -out "$work/certificate" 2> /dev/null
    cat "$work/key" "$work/certificate" ca.pem > "$work/new.pem"
    mv "$work/new.pem" "$name.pem"
    echo "made $directory/$name.pem for $hosts"
done
