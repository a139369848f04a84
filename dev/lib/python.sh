# shellcheck shell=bash
#
# The checks and tests of sdk/python and examples/sqlalchemy. Requirements files pin the tools, which are installed once and cached.

PYTHON_SDK=$ROOT/sdk/python
PYTHON_EXAMPLE=$ROOT/examples/sqlalchemy

check_python() (
    local venv status=0 ruff
    venv=$(python_venv) || return 1
    ruff=$venv/bin/ruff
    "$ruff" check --quiet --no-cache "$PYTHON_SDK" "$PYTHON_EXAMPLE" || status=1
    "$ruff" format --quiet --no-cache --diff "$PYTHON_SDK" "$PYTHON_EXAMPLE" || status=1
    # An empty --config-file ignores the user's own settings.
    "$venv/bin/mypy" --strict --config-file= --cache-dir "$venv/mypy-cache" --no-error-summary \
        "$PYTHON_SDK/src/postrider" "$PYTHON_EXAMPLE/shop" || status=1
    # The tests' own Python clients need no annotations.
    cd "$PYTHON_EXAMPLE" || return 1
    "$ruff" check --quiet --no-cache --ignore ANN "$ROOT"/relay/internal/tests/{e2e/testdata/{dev-clients,takeover},clients,services} || status=1
    return $status
)

# test_python runs the package's tests, unless Go packages or flags were named. They compare its tables with the binary's.
test_python() {
    ((${#PATTERNS[@]} + ${#USER_FLAGS[@]} == 0)) || return 0
    python_compiler
    if pkg-config --exists libmariadb 2>/dev/null; then stage 'python' run_pytest compiled; else stage 'python' run_pytest; fi
    POSTRIDER_TEST_TIER=oldest stage 'python, oldest libraries' run_pytest oldest
    if [[ ${CI:-} == true ]] || { command -v micromamba && pkg-config --exists libmariadb; } >/dev/null 2>&1; then
        stage 'python, newest Django' test_newest_django
    else
        say "not tested with the newest Django: that takes micromamba and MariaDB's headers"
    fi
}

# test_newest_django runs the test project with a Python from conda-forge, because the system's may be too old.
test_newest_django() {
    local key venv python=$CACHE_DIR/python-$PYTHON_NEWEST_VERSION requirements=$PYTHON_SDK/requirements-django.txt
    conda_install "$python" "python=$PYTHON_NEWEST_VERSION" || return 1
    key=$(cksum <"$requirements") && venv=$python-django-${key%% *}
    PATH=$python/bin:$PATH with_lock "$venv.lock" python_tools_install "$venv" "$requirements" || return 1
    POSTRIDER_TEST_DJANGO_PYTHON=$venv/bin/python PYTEST_ADDOPTS=tests/test_django.py run_pytest compiled
}

# python_compiler installs, where it may, what building MySQL's drivers takes.
python_compiler() {
    if ((EUID == 0)) && debian; then apt_install gcc libc6-dev libmariadb-dev pkg-config python3-dev; fi
}

# run_pytest [VARIANT]
run_pytest() (
    local venv
    venv=$(python_venv "$@") && cd "$PYTHON_SDK" || return 1
    PYTHONPATH=src PYTHONPYCACHEPREFIX=$venv/pycache "$venv/bin/pytest" -q --tb=short -p no:cacheprovider
)

# python_venv [VARIANT] prints a venv with requirements-test.txt, and then requirements-VARIANT.txt.
python_venv() {
    local key venv files=("$PYTHON_SDK/requirements-test.txt" ${1:+"$PYTHON_SDK/requirements-$1.txt"})
    python_runtime >&2
    key=$({ python3 -c 'import sys; print(sys.executable, sys.version)' && cat "$PYTHON_EXAMPLE/requirements.txt" "${files[@]}"; } | cksum)
    venv=$CACHE_DIR/python-tools-${key%% *}
    [[ -f $venv/complete ]] || with_lock "$venv.lock" python_tools_install "$venv" "${files[@]}" >&2 || return 1
    echo "$venv"
}

# python_runtime installs, where it may, Python and its venv module, which Debian packages separately.
python_runtime() {
    if ! python3 -c 'import ensurepip' 2>/dev/null && ((EUID == 0)) && debian; then apt_install python3-venv; fi
}

# python_tools_install DIR FILE [FILE] creates the venv in place, because its scripts record their own path.
python_tools_install() {
    [[ ! -f $1/complete ]] || return 0
    python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null ||
        die 'the Python checks need python3 on PATH, 3.11 or later, with its venv module'
    warn 'installing the Python tools'
    # With --no-deps nothing unpinned is installed, and pip check reports a missing pin.
    if ! {
        python3 -m venv --clear "$1" &&
            twice "$1/bin/pip" install --no-deps -r "$2" &&
            "$1/bin/pip" check &&
            { (($# < 3)) || twice "$1/bin/pip" install --no-deps -r "$3"; }
    } >"$1.log" 2>&1; then
        tail -n 20 "$1.log" >&2
        die "cannot install the Python tools: see $1.log"
    fi
    touch "$1/complete"
}
