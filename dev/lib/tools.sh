# shellcheck shell=bash
#
# Pinned Go tools. Each is built on first use, with the project's Go release, and cached.

declare -A TOOLS=(
    [apidiff]=golang.org/x/exp/cmd/apidiff@$APIDIFF_VERSION
    [golangci-lint]=github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$GOLANGCI_LINT_VERSION
    [gotestsum]=gotest.tools/gotestsum@$GOTESTSUM_VERSION
)

# tool NAME ARGUMENT… runs a tool.
tool() { install_tools "$1" && "$(tool_path "$1")" "${@:2}"; }

tool_path() { echo "$CACHE_DIR/$1-${TOOLS[$1]#*@}-$GO_VERSION"; }

install_tools() {
    local name path
    for name; do
        path=$(tool_path "$name")
        [[ -x $path ]] || with_lock "$path.lock" build_tool "$name" "$path" || return 1
    done
}

build_tool() {
    local name=$1 path=$2
    [[ ! -x $path ]] || return 0
    warn "building $name"
    if ! (cd "$ROOT" && GOFLAGS=$BUILD_FLAGS GOBIN=$path.part twice go install "${TOOLS[$name]}") >"$path.log" 2>&1; then
        tail -n 20 "$path.log" >&2
        die "cannot build ${TOOLS[$name]}: see $path.log"
    fi
    mv "$path.part/$name" "$path" && rmdir "$path.part"
}
