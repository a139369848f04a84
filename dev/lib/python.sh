# shellcheck shell=bash
#
# The static checks of examples/sqlalchemy. Its requirements files pin the tools, which are installed once and cached.

PYTHON_EXAMPLE=$ROOT/examples/sqlalchemy

check_python() (
    local key venv status=0
    python_runtime
    cd "$PYTHON_EXAMPLE" || return 1
    key=$({ python3 -c 'import sys; print(sys.executable, sys.version)' && cat requirements*.txt; } | cksum)
    venv=$CACHE_DIR/python-lint-${key%% *}
    [[ -f $venv/complete ]] || with_lock "$venv.lock" python_tools_install "$venv" || return 1
    "$venv/bin/ruff" check --quiet --no-cache . || status=1
    "$venv/bin/ruff" format --quiet --no-cache --diff . || status=1
    # An empty --config-file ignores the user's own settings.
    "$venv/bin/mypy" --strict --config-file= --cache-dir "$venv/mypy-cache" --no-error-summary . || status=1
    # The tests' own Python clients need no annotations.
    "$venv/bin/ruff" check --quiet --no-cache --ignore ANN "$ROOT"/relay/internal/tests/{e2e/testdata/{dev-clients,takeover},clients,services} || status=1
    return $status
)

# python_runtime installs, where it may, Python and its venv module, which Debian packages separately.
python_runtime() {
    if ! python3 -c 'import ensurepip' 2>/dev/null && ((EUID == 0)) && debian; then apt_install python3-venv; fi
}

# python_tools_install DIR creates the venv in place, because its scripts record their own path.
python_tools_install() {
    [[ ! -f $1/complete ]] || return 0
    python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null ||
        die 'ruff and mypy need python3 on PATH, 3.11 or later, with its venv module'
    warn 'installing ruff and mypy'
    # With --no-deps nothing unpinned is installed, and pip check reports a missing pin.
    if ! {
        python3 -m venv --clear "$1" &&
            twice "$1/bin/pip" install --no-deps -r "$PYTHON_EXAMPLE/requirements-lint.txt" &&
            "$1/bin/pip" check
    } >"$1.log" 2>&1; then
        tail -n 20 "$1.log" >&2
        die "cannot install ruff and mypy: see $1.log"
    fi
    touch "$1/complete"
}
