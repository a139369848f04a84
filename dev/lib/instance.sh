# shellcheck shell=bash
#
# Where things lie: the cache that all instances share, and the data and ports of this one.

# Servers run as root and as users of their own, who must reach it; a user who is not root only
# keeps built tools here.
if ((EUID == 0)); then
    POSTRIDER_DEV_DIR=${POSTRIDER_DEV_DIR:-/var/lib/postrider-dev}
else
    POSTRIDER_DEV_DIR=${POSTRIDER_DEV_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/postrider-dev}
fi
POSTRIDER_DEV_INSTANCE=${POSTRIDER_DEV_INSTANCE:-default}
CACHE_DIR=$POSTRIDER_DEV_DIR/cache
INSTANCES_DIR=$POSTRIDER_DEV_DIR/instances
INSTANCE_DIR=$INSTANCES_DIR/$POSTRIDER_DEV_INSTANCE

# The bases in versions.sh stay apart for this many steps of ten.
MAX_INSTANCES=60

# instance_open makes the directories and settles the port offset: 0 for "default", else the
# smallest step that no other instance holds, remembered in the instance's directory.
instance_open() {
    [[ $POSTRIDER_DEV_INSTANCE =~ ^[a-z0-9][a-z0-9-]{0,30}$ ]] ||
        die "POSTRIDER_DEV_INSTANCE '$POSTRIDER_DEV_INSTANCE': use a-z, 0-9 and '-', at most 31"
    mkdir -p "$CACHE_DIR" "$INSTANCE_DIR"
    if [[ -n ${POSTRIDER_DEV_PORT_OFFSET:-} ]]; then
        [[ $POSTRIDER_DEV_PORT_OFFSET =~ ^[0-9]{1,5}$ ]] ||
            die "POSTRIDER_DEV_PORT_OFFSET '$POSTRIDER_DEV_PORT_OFFSET': use a number, e.g. 100"
        PORT_OFFSET=$POSTRIDER_DEV_PORT_OFFSET
    elif [[ $POSTRIDER_DEV_INSTANCE == default ]]; then
        PORT_OFFSET=0
    else
        PORT_OFFSET=$(with_lock "$INSTANCES_DIR/lock" instance_allot_offset)
    fi
}

instance_allot_offset() {
    local mine=$INSTANCE_DIR/port-offset step
    if [[ ! -s $mine ]]; then
        for ((step = 1; step < MAX_INSTANCES; step++)); do
            grep -qsx "$((step * 10))" "$INSTANCES_DIR"/*/port-offset || break
        done
        ((step < MAX_INSTANCES)) ||
            die "no port offset is free: remove an instance's directory below $INSTANCES_DIR"
        echo "$((step * 10))" >"$mine"
    fi
    cat "$mine"
}

# port BASE prints the port of this instance.
port() { echo $(($1 + PORT_OFFSET)); }

MEMORY_DIR=/dev/shm
MEMORY_NEEDED_KIB=$((8 << 20))

# make_server_dir NAME creates a server's directory. With POSTRIDER_DEV_MEMORY set and enough room, a new one
# is a link into memory.
make_server_dir() {
    local dir=$INSTANCE_DIR/$1 target
    [[ ! -d $dir ]] || return 0
    rm -f "$dir" # a link whose target did not survive a reboot
    if [[ -n ${POSTRIDER_DEV_MEMORY:-} ]] && memory_has_room; then
        target=$(mktemp -d "$MEMORY_DIR/postrider-$1-XXXXXX")
        chmod 755 "$target"
        ln -s "$target" "$dir"
    else
        mkdir "$dir"
    fi
}

memory_has_room() {
    local free available
    free=$(df -k --output=avail "$MEMORY_DIR" 2>/dev/null | tail -n 1)
    available=$(awk '/^MemAvailable:/ { print $2 }' /proc/meminfo)
    ((free >= MEMORY_NEEDED_KIB && available >= MEMORY_NEEDED_KIB))
}

remove_server_dir() {
    local dir=${INSTANCE_DIR:?}/$1 target
    target=$(readlink "$dir") || true
    [[ $target != "$MEMORY_DIR/postrider-$1-"* ]] || rm -rf "$target"
    rm -rf "$dir"
}
