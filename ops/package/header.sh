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
for tool in grep gzip sha256sum tar; do
    command -v $tool > /dev/null || fail "this package needs the program $tool"
done
[ -f "$0" ] || fail "this package cannot run from a pipe: save it as a file"

read_archive() {
    tail -n "+@ARCHIVE_LINE@" -- "$0"
}
[ "$(read_archive | sha256sum)" = "@SHA256@  -" ] || fail "$0 is damaged or incomplete: copy it again"

is_open() {
    for descriptor in /proc/[0-9]*/fd/9; do
        [ ! "$descriptor" -ef "$1" ] || return 0
    done
    return 1
}

# A killed run leaves these folders, and they may have the space that this one needs.
remove_leftovers() {
    for folder in "$prefix"/.barnabas-unpacked-*; do
        [ ! -d "$folder" ] || is_open "$folder" || rm -rf -- "$folder" || true
    done
    # The installer uses this one while it has the lock.
    [ ! -d "$prefix/.barnabas-temporary" ] || (flock -n 8 && rm -rf -- "$prefix/.barnabas-temporary") 8< "$prefix" || true
}

# Compares the folder with the archive. tar exits with 1 for any difference, even in the owner.
is_intact() {
    [ -d "$1" ] || return 1
    differences=$(read_archive | LC_ALL=C tar -dz -C "$1" 2>&1) || [ $? = 1 ] || return 1
    ! printf '%s' "$differences" | LC_ALL=C grep -qvE ': (Uid|Gid|Mod time) differs$'
}

# /tmp may be small or forbid programs, and the installer needs the files on the prefix's file system.
unpack() {
    is_new=false
    [ -e "$prefix" ] || is_new=true
    trap 'rm -rf -- "$unpacked"; ! $is_new || rmdir -- "$prefix" 2> /dev/null || true' EXIT
    trap 'exit 130' HUP INT TERM
    rm -rf -- "$unpacked"
    # A node's data may be on the same disk. On a full one, even the folder cannot be created.
    existing=$prefix
    until [ -e "$existing" ]; do existing=$(dirname -- "$existing"); done
    free_mb=$(($(stat -f -c '%a * %S' -- "$existing") / 1000000))
    [ $free_mb -ge "@NEEDED_MB@" ] || fail "$prefix has $free_mb MB free, and this package needs @NEEDED_MB@ MB"
    mkdir -p -- "$unpacked" || fail "$not_writable"
    exec 9< "$unpacked" # Other installers remove such a folder unless it is open.
    echo "Unpacking and checking Barnabas @RELEASE@"
    read_archive | tar -xz --no-same-owner -C "$unpacked" || fail "the package cannot be unpacked. Nothing was changed"
}

not_writable="this user cannot write to $prefix: run it with sudo, or add --prefix FOLDER"
[ ! -e "$prefix" ] || [ -w "$prefix" ] || fail "$not_writable"
remove_leftovers
release=$prefix/releases/@RELEASE@
if is_intact "$release"; then
    echo "Checking Barnabas @RELEASE@, which this machine has already"
else
    unpacked=$prefix/.barnabas-unpacked-$$
    unpack
    release=$unpacked
fi
"$release/bin/barnabas" version || fail "the new program does not run in $prefix. Nothing was changed"
"$release/bin/barnabas" package-installer install --prefix="$prefix" "$@"
exit
