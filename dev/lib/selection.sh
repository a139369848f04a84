# shellcheck shell=bash disable=SC2034  # TEST_FLAGS is read by gotest.sh
#
# Applies dev/selection.txt to packages. run-selected applies it to the tests within each.

SELECTION=$DEV_DIR/selection.txt

# use_selection RULES limits the run to the selected tests, unless the user has chosen others with -run.
# Packages with one of these rules are not even built.
use_selection() {
    local dir kept=() dropped=()
    ! has_run_flag || return 0
    check_selection
    TEST_FLAGS+=(-exec "'$DEV_DIR/lib/run-selected'")
    for dir in "${SELECTED[@]}"; do
        if grep -qxE "${dir#"$ROOT"/} +($1) *" "$SELECTION"; then
            dropped+=("${dir#"$ROOT"/}")
        elif tests_mention "$dir" '^func '; then
            kept+=("$dir")
        fi
    done
    if ((${#PATTERNS[@]} && ${#dropped[@]})); then warn "not in the $TIER tier, but in dev/test wide: ${dropped[*]}"; fi
    ((${#kept[@]})) || die 'no tests are left to run'
    SELECTED=("${kept[@]}")
}

# check_selection refuses a line that could be misread, since a misreading leaves tests out unnoticed.
check_selection() {
    local lines package
    lines=$(grep -nvE '^( *(#.*)?|[^[:space:]#]+ +(only|except|none) *| +[^[:space:]]+ *)$' "$SELECTION") &&
        die "cannot read these lines of dev/selection.txt:"$'\n'"$lines"$'\n'"write a package and only, except or none; or one pattern, indented with spaces"
    while read -r package _; do
        [[ $package != ./* && $package != */ && -d $ROOT/$package ]] ||
            die "dev/selection.txt names $package, which is no package; write its path as in relay/internal/engine"
    done < <(grep -E '^[^ #]' "$SELECTION")
}
