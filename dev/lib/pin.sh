# shellcheck shell=bash
#
# A pin is the version at which one installable module requires another: they all require the root module, and
# the relay also payload. They cannot use a replace directive: go install rejects it and go get ignores it.

LIBRARY=github.com/postrider/postrider
PAYLOAD=$LIBRARY/payload
PINNED_MODULES=(payload relay inbox/observe)

# Git pathspecs for the files of each module that end up in a user's build.
LIBRARY_CODE=(go.mod '*.go' '*.sql' ':!*_test.go' ':!*/testdata/*' ':!payload' ':!relay' ':!inbox/observe' ':!examples' ':!dev' ':!docs' ':!sdk')
PAYLOAD_CODE=(payload/go.mod 'payload/*.go' ':!*_test.go' ':!*/testdata/*')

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

# pin_in FILE MODULE prints the version of the module that a go.mod or go.work names.
pin_in() { sed -nE "s|^.*[[:space:]]$2 (v[^ ]+).*|\1|p" "$ROOT/$1"; }

# check_pin fails if users would get other library or payload code than the workspace has.
check_pin() (
    local module
    cd "$ROOT" || return 1
    for module in "${PINNED_MODULES[@]}"; do
        check_requirement "$module" "$LIBRARY"
        ! grep -qE '^(replace|exclude)\b' "$module/go.mod" ||
            die "$module/go.mod has a replace or exclude directive, which breaks installation; remove it"
    done
    check_requirement relay "$PAYLOAD"
    check_current "$LIBRARY" '' "${LIBRARY_CODE[@]}" && check_current "$PAYLOAD" payload/ "${PAYLOAD_CODE[@]}"
)

# check_requirement DIR MODULE
check_requirement() {
    [[ $(pin_in "$1/go.mod" "$2") == "$(pin_in go.work "$2")" ]] ||
        die "$1/go.mod and go.work pin different versions of $2; run dev/pin"
}

# check_current MODULE TAG-PREFIX PATHSPEC… fails if the files have changed since the module's pin.
check_current() {
    local pin commit changed
    pin=$(pin_in go.work "$1") commit=$2$pin
    if [[ $pin =~ [0-9]{14}-([0-9a-f]{12})$ ]]; then commit=${BASH_REMATCH[1]}; fi
    git merge-base --is-ancestor "$commit" HEAD 2>/dev/null ||
        die "the pin $1 $pin is not in this branch's history"$'\nafter a rebase, run dev/pin\nin a shallow clone, run git fetch --unshallow'
    changed=$(git diff --name-only "$commit" -- "${@:3}" && git ls-files --others --exclude-standard -- "${@:3}") || return 1
    [[ -z $changed ]] ||
        die "the pin $1 $pin is stale; these files have changed since:"$'\n'"$changed"$'\ncommit them, run dev/pin and commit the result'
}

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

# check_payload_alone holds that a program which imports only the payload packages requires neither the relay
# nor a newer Go than the root module does.
check_payload_alone() (
    local commit modules needed flags=(-n)
    [[ $TIER != full ]] || flags=()
    commit=$(git -C "$ROOT" rev-parse HEAD) && mkdir "$WORK/writer" && cd "$WORK/writer" || return 1
    needed=$(grep '^go ' "$ROOT/go.mod")
    printf 'module example.com/writer\n\n%s\n' "$needed" >go.mod
    printf 'package writer\n\nimport _ "%s"\nimport _ "%s"\n' "$PAYLOAD/protect" "$PAYLOAD/catalog" >writer.go
    quietly standalone go get "$PAYLOAD@$commit" && quietly standalone go mod tidy &&
        quietly standalone go build "${flags[@]}" . && modules=$(standalone go mod graph) || return 1
    [[ $modules != *"$LIBRARY/relay@"* ]] || die 'the payload module requires the relay module'
    grep -qxF "$needed" go.mod || die "the payload module needs $(grep '^go ' go.mod), but the root module only $needed"
)
