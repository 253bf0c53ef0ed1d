#!/bin/sh
# Creates a private CA, and for each name a key with a certificate signed by it.
#
#   sh ops/certificates.sh DIRECTORY NAME[=HOST,HOST...]...
#
# DIRECTORY/ca.pem is the trust store (ssl.truststore.location), and DIRECTORY/NAME.pem the key store of one node, program
# or person (ssl.keystore.location); both have the type PEM. Without hosts, a certificate is valid for NAME and localhost.
# An existing certificate is kept, unless it lacks a given host or expires within 30 days: it then becomes NAME.pem.old.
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

list_hosts() {
    run_openssl x509 -in "$1" -noout -text > "$work/text"
    sed -n '/Subject Alternative Name/{n;p;}' "$work/text" | tr -d ' ' | tr , '\n'
}
# has_hosts FILE NAMES compares with a temporary certificate, so that openssl spells both lists in the same way.
has_hosts() {
    run_openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=wanted \
        -addext "subjectAltName=$2" -keyout "$work/key" -out "$work/wanted.pem"
    list_hosts "$work/wanted.pem" > "$work/wanted"
    list_hosts "$1" > "$work/present"
    ! grep -qvixFf "$work/present" "$work/wanted"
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
    case $each in
        *=*) hosts=${each#*=} ;;
        *) hosts=$name,localhost,127.0.0.1 ;;
    esac
    names=$(echo "$hosts" | tr , '\n' | sed -E -e 's/^([0-9.]+|.*:.*)$/IP:\1/' -e t -e 's/^/DNS:/' | paste -sd , -)
    if [ -e "$name.pem" ]; then
        if [ "$each" != "$name" ] && ! has_hosts "$name.pem" "$names"; then
            echo "$directory/$name.pem is not valid for $hosts"
        elif ! openssl x509 -in "$name.pem" -noout -checkend $((30 * 86400)) > /dev/null; then
            echo "$directory/$name.pem has less than 30 days left"
            # A running node accepts a renewed certificate only with all hosts of the old one.
            list_hosts "$name.pem" > "$work/present"
            names=$(sed 's/^IPAddress:/IP:/' "$work/present" | paste -sd , -)
            hosts="the same hosts"
        else
            echo "$directory/$name.pem is there already"
            continue
        fi
        [ "$(openssl x509 -in "$name.pem" -noout -issuer_hash)" = "$(openssl x509 -in ca.pem -noout -subject_hash)" ] ||
            fail "$directory/$name.pem is from another CA: replace it, or move it away"
    fi
    [ -e "$authority/ca.key" ] ||
        fail "$authority/ca.key is missing, so $name.pem cannot be signed: set AUTHORITY to the directory with that key"
    printf 'subjectAltName=%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$names" > "$work/extensions"
    run_openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$name" \
        -keyout "$work/key" -out "$work/request"
    run_openssl x509 -req -in "$work/request" -CA ca.pem -CAkey "$authority/ca.key" -CAserial "$work/serial" -CAcreateserial -days 365 \
        -extfile "$work/extensions" -out "$work/certificate"
    cat "$work/key" "$work/certificate" ca.pem > "$work/new.pem"
    [ ! -e "$name.pem" ] || cp -p "$name.pem" "$name.pem.old"
    mv "$work/new.pem" "$name.pem"
    echo "made $directory/$name.pem for $hosts"
done
