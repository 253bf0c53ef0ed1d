#!/bin/sh
# Barnabas @RELEASE@ for Linux on @PROCESSOR@. To install or upgrade it, run this file: sudo sh FILE
# The script unpacks the tar.gz archive that follows it, and runs the installer in there.
set -eu
umask 022
unset CDPATH GZIP TAR_OPTIONS

fail() {
    printf 'barnabas: %s\n' "$1" >&2
    exit 1
}

prefix=/opt/barnabas
before=
for word; do
    [ "$before" != --prefix ] || prefix=$word
    case $word in
    --prefix=*) prefix=${word#*=} ;;
    *.run) fail "there are several packages, $0 and $word: name only one" ;;
    -h | --help)
        cat << END
usage: sudo sh $0 [OPTIONS]

Installs Barnabas @RELEASE@, or upgrades this machine's node to it.

  --dry-run        only check, and show the plan
  -y, --yes        do not ask for confirmation
  --timeout TIME   how long to wait until the node can stop (default: 10m)
  --prefix FOLDER  install there, without root (default: /opt/barnabas)
END
        exit
        ;;
    esac
    before=$word
done
if [ -z "$prefix" ] || [ "$before" = --prefix ]; then
    fail "--prefix needs a folder"
fi

[ "$(uname -sm)" = "Linux @PROCESSOR@" ] || fail "this package is for Linux @PROCESSOR@, and not for $(uname -sm)"
libc=$(getconf GNU_LIBC_VERSION 2> /dev/null) || fail "this package needs glibc, which this machine does not have"
[ "$(echo "$libc" | cut -d. -f2)" -ge "@GLIBC_MINOR@" ] || fail "this package needs glibc 2.@GLIBC_MINOR@, and not $libc"
for tool in gzip sha256sum tar; do
    command -v $tool > /dev/null || fail "this package needs the program $tool"
done
[ -f "$0" ] || fail "this package cannot run from a pipe: save it as a file"

read_archive() {
    tail -n "+@ARCHIVE_LINE@" -- "$0"
}
[ "$(read_archive | sha256sum)" = "@SHA256@  -" ] || fail "$0 is damaged or incomplete: copy it again"

# /tmp may be small or forbid programs, and the installer needs the files on the prefix's file system.
unpacked=$prefix/.barnabas-unpacked-$$
is_new=false
[ -e "$prefix" ] || is_new=true
trap 'rm -rf -- "$unpacked"; ! $is_new || rmdir -- "$prefix" 2> /dev/null || true' EXIT
trap 'exit 130' HUP INT TERM
rm -rf -- "$unpacked"
mkdir -p -- "$unpacked" || fail "this user cannot write to $prefix: run it with sudo, or add --prefix FOLDER"
exec 9< "$unpacked" # Other installers remove such a folder unless it is open.
# A node's data may be on the same disk.
free_mb=$(($(stat -f -c '%a * %S' -- "$unpacked") / 1000000))
[ $free_mb -ge "@NEEDED_MB@" ] || fail "$prefix has $free_mb MB free, and this package needs @NEEDED_MB@ MB"
echo "Unpacking and checking Barnabas @RELEASE@"
read_archive | tar -xz --no-same-owner -C "$unpacked" || fail "the package cannot be unpacked. Nothing was changed"
"$unpacked/bin/barnabas" version || fail "the new program does not run in $prefix. Nothing was changed"
"$unpacked/bin/barnabas" package-installer install --prefix="$prefix" "$@"
exit
