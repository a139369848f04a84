# shellcheck shell=bash
#
# Comparison with the last release.

RELEASED_MODULES=(. relay inbox/observe)
RELEASE_DIR=$CACHE_DIR/release-$RELEASED_COMMIT

# Packages of the release that export nothing, and so may move or disappear.
NOT_API=(dev relay/sim relay/consumersim relay/consumertest relay/librarytest)

# in_release DIR COMMAND… runs a command in a cached copy of the release's source.
in_release() {
    with_lock "$RELEASE_DIR.lock" unpack_release && (cd "$RELEASE_DIR/$1" && GOWORK=off "${@:2}")
}

unpack_release() {
    local part=$RELEASE_DIR.part
    [[ ! -d $RELEASE_DIR ]] || return 0
    git -C "$ROOT" cat-file -e "$RELEASED_COMMIT^{commit}" ||
        die "cannot read the released commit $RELEASED_COMMIT; in a shallow clone, run git fetch --unshallow"
    mkdir -p "$part" && git -C "$ROOT" archive "$RELEASED_COMMIT" | tar -x -C "$part" &&
        (cd "$part" && rm -rf "${NOT_API[@]}") && mv "$part" "$RELEASE_DIR"
}

# check_api DIR fails if a module's API changed incompatibly. apidiff itself exits with 0 either way.
check_api() (
    local module changes old=$WORK/released.api
    cd "$ROOT/$1" || return 1
    export GOWORK=off
    module=$(standalone go list -m) && in_release "$1" tool apidiff -m -w "$old" "$module" || return 1
    changes=$(standalone tool apidiff -m -incompatible "$old" "$module" 2>&1) || changes+=$'\napidiff failed'
    changes=$(sed '/^Ignoring internal package/d' <<<"$changes")
    [[ -z $changes ]] || { printf '%s, compared with %s:\n%s\n' "$module" "$RELEASED_COMMIT" "$changes" && return 1; }
)
