# shellcheck shell=bash
# Keeps the data in the user's volume, whether that is mounted on the data folder or on its parent. Part of node.sh.
#
# The image declares $DATA as a volume, so Docker mounts an anonymous one there unless the user mounts another. It does so
# even inside a volume on $PARENT, and the next container gets a new one. In that case the data goes into $PARENT_DATA.
# The declaration has to stay: without it, Compose would not pass an existing anonymous volume on to an upgraded container.

PARENT=/var/lib/barnabas
DATA=$PARENT/data
PARENT_DATA=$PARENT/kafka-data

is_mounted() { # is_mounted FOLDER...: whether any of them is itself a mount point
    local folder
    for folder; do [[ -z $(describe_mount "$folder") ]] || return 0; done
    return 1
}

# Prints the type of the file system, and the path in it that is mounted: describe_mount FOLDER
describe_mount() {
    local root point rest found=
    while read -r _ _ _ root point rest; do
        rest=${rest#* - }
        [[ $point != "$1" ]] || found="${rest%% *} $root"
    done < /proc/self/mountinfo
    echo "$found"
}

# Docker, Podman and containerd name an anonymous volume with 64 hexadecimal digits.
is_anonymous_volume() {
    [[ $(describe_mount "$1") =~ /[0-9a-f]{64}/_data$|/volumes/[0-9a-f]{64}$ ]]
}

is_parent_volume_covered() {
    is_mounted $PARENT && [[ $(describe_mount $PARENT) != 'tmpfs /' ]] && ! is_anonymous_volume $PARENT \
        && is_anonymous_volume $DATA
}

# With `serve --processes`, each node has a folder of its own.
list_identities() { # list_identities FOLDER [SUFFIX]
    find "$1" -maxdepth 2 -name "meta.properties${2-}" 2> /dev/null || true
}

is_data_folder_unused() {
    [[ -z $(ls -A $DATA) ]] || [[ -z $(list_identities $DATA) && -n $(list_identities $DATA .moved) ]]
}

# Prints the folder for the data.
choose_own_folder() {
    if [[ ! -e $DATA/meta.properties && -d $DATA/${PARENT_DATA##*/} ]]; then
        echo "$DATA/${PARENT_DATA##*/}" # This volume used to be mounted on $PARENT.
    elif [[ -d $PARENT_DATA ]] && is_data_folder_unused; then
        echo $PARENT_DATA
    elif ! is_parent_volume_covered; then
        echo $DATA
    elif [[ -e $PARENT/meta.properties ]] && is_data_folder_unused; then
        echo $PARENT # This volume used to be mounted on $DATA, or it is the log.dirs of a node outside Docker.
    elif prepare_parent_volume; then
        echo $PARENT_DATA
    else
        echo $DATA
    fi
}

# Fails with a warning if the data has to stay in the anonymous volume.
prepare_parent_volume() {
    local reason
    if [[ ! -w $PARENT ]]; then
        reason="user $(id -u) cannot write to $PARENT"
    elif is_data_folder_unused; then
        return 0
    elif [[ -e $PARENT_DATA || -e $PARENT/meta.properties ]]; then
        reason="both volumes have data"
    elif [[ -z $(list_identities $DATA) ]]; then
        reason="it has files, but no meta.properties"
    elif (($(df -k --output=avail $PARENT | tail -n 1) < 2 * $(du -sk $DATA | cut -f 1))); then
        reason="a copy would take more than half of the free space in $PARENT"
    elif copy_to_parent_volume; then
        return 0
    else
        reason="copying it has failed"
    fi
    warn_of_anonymous_volume "$reason"
    return 1
}

# For the data of images up to 0.3.0. The original stays, but without its meta.properties, so that no node starts on
# outdated data. An interrupted copy begins again.
copy_to_parent_volume() {
    local partial identity
    # Named after its source, in case several containers mount the same folder.
    partial=$PARENT/.copy-$(describe_mount $DATA | cksum | cut -d ' ' -f 1)
    say "copying the data from the anonymous volume on $DATA to $PARENT_DATA, in the volume on $PARENT"
    if ! { rm -rf "$partial" && cp -a $DATA "$partial" && sync -f "$partial" && mv -T "$partial" $PARENT_DATA; }; then
        rm -rf "$partial"
        return 1
    fi
    sync $PARENT || exit
    while read -r identity; do
        mv "$identity" "$identity.moved" && sync "${identity%/*}" || exit
    done <<< "$(list_identities $DATA)"
}

warn_of_data_in_file() { # warn_of_data_in_file PROPERTIES_FILE
    if grep -Eqs "^[[:blank:]]*log\.dirs?[[:blank:]]*[=:].*$DATA([/,[:space:]]|\$)" "$1" && is_parent_volume_covered; then
        warn_of_anonymous_volume "$1 names it"
    fi
}

# A new node does not start there. One with data does, because a refusal would only take that data offline.
warn_of_anonymous_volume() { # warn_of_anonymous_volume REASON
    if is_data_folder_unused; then
        say "the data would not be in your volume on $PARENT, but in an anonymous volume on $DATA, because $1." \
            "A new container would not have it. Mount a writable volume on $DATA, or a tmpfs if you do not need the data"
        exit 1
    fi
    say "WARNING: the data is not in your volume on $PARENT, but in an anonymous volume on $DATA, because $1." \
        "After \`docker compose down\` or \`docker rm\`, a new container will not have it. To keep it, stop this" \
        "container, run \`docker cp -a CONTAINER:$DATA FOLDER\`, and mount that folder on $DATA"
}
