# shellcheck shell=bash
#
# The earlier releases. A commit cannot change, so its source, binary and API are cached for good.

IFS=, read -ra RELEASED <<<"$RELEASED_COMMITS"
RELEASED_MODULES=(. payload relay inbox/observe)

# Findings of apidiff, as it prints them, for which docs/migrate/upgrading.md has a step. Empty this at a release.
ANNOUNCED_API_CHANGES=()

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
    mkdir -p "$2" && git -C "$ROOT" archive "$1" | tar -x -C "$2"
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

# check_api DIR fails if a module breaks a name that the newest release's manual shows. apidiff exits with 0 either way.
check_api() (
    local module old changes release new=$WORK/current.api
    release=$(release_dir "${RELEASED[-1]}")
    old=$release/$1/api-$APIDIFF_VERSION-$GO_VERSION
    cd "$ROOT/$1" && module=$(GOWORK=off go list -m) && export_api "$module" "$new" || return 1
    in_release "${RELEASED[-1]}" "$1" cached "$old" export_api "$module" || return 1
    changes=$(tool apidiff -m -incompatible "$old" "$new" 2>&1) || changes+=$'\napidiff failed'
    changes=$(awk -v module="$1" -f "$DEV_DIR/lib/documented.awk" "$release"/README.md "$release"/docs/*.md "$release"/docs/*/*.md - <<<"$changes") || return 1
    ! grep -vxF -f <(printf '%s\n' '' "${ANNOUNCED_API_CHANGES[@]}") <<<"$changes"
)
