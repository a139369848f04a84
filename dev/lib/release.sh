# shellcheck shell=bash
#
# The earlier releases. A commit cannot change, so its source, binary and API are cached for good.

IFS=, read -ra RELEASED <<<"$RELEASED_COMMITS"
RELEASED_MODULES=(. payload relay inbox/observe)

# Packages of a release that export nothing, and so may move or disappear.
NOT_API=(dev relay/sim relay/consumersim relay/consumertest relay/librarytest)

release_dir() { echo "$CACHE_DIR/release-$1"; }

# cached FILE COMMAND… has the command write to the path in its last argument, unless FILE exists.
cached() { [[ -e $1 ]] || with_lock "$1.lock" fill_cache "$@"; }
fill_cache() { [[ -e $1 ]] || { rm -rf "$1.part" && "${@:2}" "$1.part" && mv "$1.part" "$1"; }; }

# in_release COMMIT DIR COMMAND… runs a command in the release's source.
in_release() {
    local dir
    dir=$(release_dir "$1")
    cached "$dir" unpack_release "$1" && (cd "$dir/$2" && "${@:3}")
}

unpack_release() {
    git -C "$ROOT" cat-file -e "$1^{commit}" ||
        die "cannot read the released commit $1; in a shallow clone, run git fetch --unshallow"
    mkdir -p "$2" && git -C "$ROOT" archive "$1" | tar -x -C "$2" && (cd "$2" && rm -rf "${NOT_API[@]}")
}

# build_release COMMIT… puts each release's binary into its directory.
build_release() {
    local commit
    for commit; do
        in_release "$commit" relay/cmd/postrider cached "$(release_dir "$commit")/postrider" \
            env GOWORK=auto go build -buildvcs=false -ldflags=-w -o || return 1
    done
}

# export_api MODULE FILE describes the module in the current directory.
export_api() { standalone tool apidiff -m -w "$2" "$1"; }

# review_moves COMMIT OLD NEW reads apidiff's findings and replaces those about types that have moved; see dev/apimoves.
review_moves() {
    local program=$WORK/apimoves later=false
    [[ -x $program ]] || GOWORK=off go -C "$ROOT/dev/apimoves" build -o "$program" . || return 1
    [[ ${RELEASED_COMMITS#*"$FROZEN_INTERNALS_COMMIT"}, != *",$1,"* ]] || later=true
    "$program" -stop-at-accessors="$later" "${@:2}"
}

# check_api DIR fails if a module's API is incompatible with any release. apidiff itself exits with 0 either way.
check_api() (
    local module commit old changes new=$WORK/current.api failed=0
    cd "$ROOT/$1" && module=$(GOWORK=off go list -m) && export_api "$module" "$new" || return 1
    for commit in "${RELEASED[@]}"; do
        in_release "$commit" . true || return 1
        [[ -e $(release_dir "$commit")/$1/go.mod ]] || continue # the module is newer than the release
        old=$(release_dir "$commit")/$1/api-$APIDIFF_VERSION-$GO_VERSION
        in_release "$commit" "$1" cached "$old" export_api "$module" || return 1
        changes=$(tool apidiff -m -incompatible "$old" "$new" 2>&1) || changes+=$'\napidiff failed'
        # The quickstart is a program, which nothing can import, and has become a module of its own.
        changes=$(sed '/^Ignoring internal package/d; /\/examples\/quickstart: removed$/d' <<<"$changes" | review_moves "$commit" "$old" "$new") || return 1
        [[ -z $changes ]] || { printf '%s, compared with %s:\n%s\n' "$module" "$commit" "$changes" && failed=1; }
    done
    return "$failed"
)
