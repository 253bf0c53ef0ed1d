#!/bin/sh
# Joins the key and the certificate of the TLS Secret into a key store. With --watch it keeps doing so: a node reloads
# its key store when the file changes, so a renewed certificate needs no restart.
set -eu
umask 077
store=/run/barnabas/keystore.pem

update() {
    # Kubernetes switches this link, so both files are from one version of the Secret.
    secret=$(readlink -f /etc/barnabas/tls/..data)
    next=$(mktemp "$store.XXXXXX")
    { cat "$secret/tls.key" && echo && cat "$secret/tls.crt"; } > "$next" || { rm "$next"; return 1; }
    if cmp -s "$next" "$store"; then rm "$next"; else mv "$next" "$store"; fi
}

update
[ "${1-}" = --watch ] || exit 0
trap 'exit 0' TERM
while :; do
    sleep 10 &
    wait $!
    update || true # The Secret was replaced meanwhile.
done
