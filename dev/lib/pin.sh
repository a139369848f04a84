# shellcheck shell=bash
#
# The pin is the version of the root module that the other installable modules require. They cannot use a
# replace directive: go install rejects it and go get ignores it.

LIBRARY=github.com/postrider/postrider
PINNED_MODULES=(relay inbox/observe)

# Git pathspecs for the files of the root module that end up in a user's build.
LIBRARY_CODE=(go.mod '*.go' '*.sql' ':!*_test.go' ':!*/testdata/*' ':!relay' ':!inbox/observe' ':!bench' ':!examples' ':!dev' ':!docs')

# standalone COMMAND… runs a command outside the workspace, with Postrider's modules fetched from this checkout.
standalone() (
    local origin=$WORK/origin.git n=${GIT_CONFIG_COUNT:-0}
    if [[ ! -d $origin ]]; then
        # Go only finds commits that are on a branch, and CI checks out a detached HEAD.
        git clone -q --bare --shared "$ROOT" "$origin" &&
            git --git-dir "$origin" update-ref refs/heads/checkout "$(git -C "$ROOT" rev-parse HEAD)" || return 1
    fi
    GONOPROXY=$LIBRARY,$(go env GONOPROXY) GONOSUMDB=$LIBRARY,$(go env GONOSUMDB)
    export GOWORK=off GONOPROXY GONOSUMDB GIT_CONFIG_COUNT=$((n + 1)) \
        "GIT_CONFIG_KEY_$n=url.file://$origin.insteadOf" "GIT_CONFIG_VALUE_$n=https://$LIBRARY"
    "$@"
)

# pin_in FILE prints the version of the root module that a go.mod or go.work names.
pin_in() { sed -nE "s|^.*[[:space:]]$LIBRARY (v[^ ]+).*|\1|p" "$ROOT/$1"; }

# check_pin fails if users would get other library code than the workspace has.
check_pin() (
    local pin commit module changed
    cd "$ROOT" || return 1
    pin=$(pin_in go.work) commit=$pin
    for module in "${PINNED_MODULES[@]}"; do
        [[ $(pin_in "$module/go.mod") == "$pin" ]] || die "$module/go.mod and go.work pin different versions; run dev/pin"
        ! grep -qE '^(replace|exclude)\b' "$module/go.mod" ||
            die "$module/go.mod has a replace or exclude directive, which breaks installation; remove it"
    done
    if [[ $pin =~ [0-9]{14}-([0-9a-f]{12})$ ]]; then commit=${BASH_REMATCH[1]}; fi
    git merge-base --is-ancestor "$commit" HEAD 2>/dev/null ||
        die "the pin $pin is not in this branch's history"$'\nafter a rebase, run dev/pin\nin a shallow clone, run git fetch --unshallow'
    changed=$(git diff --name-only "$commit" -- "${LIBRARY_CODE[@]}" &&
        git ls-files --others --exclude-standard -- "${LIBRARY_CODE[@]}") || return 1
    [[ -z $changed ]] ||
        die "the pin $pin is stale; these files have changed since:"$'\n'"$changed"$'\ncommit them, run dev/pin and commit the result'
)

# check_install installs HEAD from outside the checkout. Only the full tier compiles it; the others resolve
# every module and import (-n), and rely on check_pin for the code being what the tests compile.
check_install() (
    local commit flags=(-n) packages=("$LIBRARY/relay/app" "$LIBRARY/inbox/observe")
    [[ $TIER != full ]] || flags=()
    commit=$(git -C "$ROOT" rev-parse HEAD) && mkdir "$WORK/user" && cd "$WORK/user" || return 1
    GOBIN=$PWD quietly standalone go install "${flags[@]}" "$LIBRARY/relay/cmd/postrider@$commit" &&
        quietly standalone go mod init example.com/user &&
        quietly standalone go get "${packages[@]/%/@$commit}" &&
        quietly standalone go build "${flags[@]}" "${packages[@]}" || return 1
    [[ $TIER != full || $(./postrider version -o json) =~ \"version\":\ ?\"v[0-9] ]] ||
        die 'the installed binary does not report its version'
)
