# shellcheck shell=bash
#
# Which modules there are, and what is checked of them besides the tests.

# find_modules puts the directories of the workspace's modules into WORKSPACE_MODULES, and of those
# that go.work does not name into OUTSIDE_MODULES.
find_modules() {
    local file dir
    mapfile -t WORKSPACE_MODULES < <(cd "$ROOT" && go list -m -f '{{.Dir}}')
    OUTSIDE_MODULES=()
    while IFS= read -r file; do
        dir=$(cd "${file%/*}" && pwd -P)
        in_workspace "$dir" || OUTSIDE_MODULES+=("$dir")
    done < <(sources -name go.mod -print | sort)
}

in_workspace() {
    local dir
    for dir in "${WORKSPACE_MODULES[@]}"; do [[ $dir != "$1" ]] || return 0; done
    return 1
}

# sources FIND-EXPRESSION… finds files of the checkout, without what others wrote or tests feed on.
sources() {
    find "$ROOT" \( -name testdata -o -name vendor -o -name node_modules -o -name '.?*' \
        -o -name venv -o -name target \) -prune -o "$@"
}

# in_dir DIR COMMAND… runs a command there, without the workspace where the module is not part of it.
in_dir() {
    local module
    module=$(cd "$1" && go env GOMOD)
    if in_workspace "${module%/go.mod}"; then
        (cd "$1" && shift && "$@")
    else
        (cd "$1" && shift && GOWORK=off "$@")
    fi
}

# packages_of DIR prints the patterns for all packages to work on there: in the root, those of every
# module of the workspace, since ./... ends where the next module begins.
packages_of() {
    local dir
    if [[ $1 == "$ROOT" ]]; then
        for dir in "${WORKSPACE_MODULES[@]}"; do echo ".${dir#"$ROOT"}/..."; done
    else
        echo ./...
    fi
}

# in_all DIR COMMAND… runs a command on all packages.
in_all() {
    local patterns
    mapfile -t patterns < <(packages_of "$1")
    in_dir "$@" "${patterns[@]}"
}

check_format() {
    local files
    files=$(sources -name '*.go' -print0 | xargs -0 -r gofmt -l)
    [[ -z $files ]] || { printf 'not formatted, run gofmt -w on:\n%s\n' "$files" && return 1; }
}

# check_tidy holds that a module builds by itself too, without the workspace that we work in.
check_tidy() { (cd "$1" && standalone go mod tidy -diff); }

# check_lint type-checks, vets and lints a module, tests included. A file that build constraints hide from the
# linter is a failure; that is checked on Linux, where CI runs.
check_lint() {
    local hidden slim simulations
    local lint=(tool golangci-lint run --config "$ROOT/.golangci.yml" --allow-parallel-runners --show-stats=false)
    # Each package is linted with the tags that it is tested with, so that both use the same compiled code.
    in_all "$1" "${lint[@]}" || return 1
    # shellcheck disable=SC2016  # a Go template
    hidden=$(in_all "$1" go list -f '{{range .IgnoredGoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}') || return 1
    mapfile -t simulations < <(packages_with_tag "$VIRTUAL_TAG" <<<"$hidden")
    if ((${#simulations[@]})); then in_dir "$1" "${lint[@]}" --build-tags "$VIRTUAL_TAG" "${simulations[@]}" || return 1; fi
    [[ $(go env GOOS) == linux ]] || return 0
    # Only the packages with files for the slim build are linted again. Their tests need the full build, and so does
    # the search for unused code.
    mapfile -t slim < <(packages_with_tag postrider_slim <<<"$hidden")
    if ((${#slim[@]})); then
        in_dir "$1" "${lint[@]}" --build-tags postrider_slim --tests=false --disable unused "${slim[@]}" || return 1
    fi
    # Fallbacks for other operating systems cannot be linted in the same run.
    hidden=$(grep_files -LE "^//go:build (!linux|!unix|windows|postrider_slim|$VIRTUAL_TAG)\$" <<<"$hidden") || true
    [[ -z $hidden ]] || { printf 'not linted; add their build tags to check_lint:\n%s\n' "$hidden" && return 1; }
}

# grep_files ARGUMENT… searches the files that its input names, one on each line.
grep_files() { sed '/^$/d' | tr '\n' '\0' | xargs -0 -r grep "$@"; }
packages_with_tag() { grep_files -lx "//go:build $1" | sed 's|/[^/]*$||' | sort -u; }

run_checks() {
    local module
    stage gofmt check_format
    [[ $TIER != quick ]] || return 0
    local -x GOGC=400 GOMEMLIMIT=4GiB # The linter and apidiff otherwise spend much of their time collecting garbage.
    stage 'ruff, mypy' check_python
    stage 'javac, checkstyle' check_spring
    stage pin check_pin
    stage 'go install, go get' check_install
    stage 'payload without the relay' check_payload_alone
    for module in "${WORKSPACE_MODULES[@]}" "${OUTSIDE_MODULES[@]}"; do
        stage "go mod tidy .${module#"$ROOT"}" check_tidy "$module"
    done
    for module in "$ROOT" "${OUTSIDE_MODULES[@]}"; do stage "golangci-lint .${module#"$ROOT"}" check_lint "$module"; done
    for module in "${RELEASED_MODULES[@]}"; do stage "apidiff $module" check_api "$module"; done
}
