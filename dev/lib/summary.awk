# Reads go test -json logs and prints what gotestsum does not: the slowest tests, skips grouped by reason,
# and every race report (with parallel tests, go test may attribute one to a test that passed).

function field(name, text) {
    if (!match($0, "\"" name "\":\"([^\"\\\\]|\\\\.)*\"")) return ""
    text = substr($0, RSTART + length(name) + 4, RLENGTH - length(name) - 5)
    sub(/\\n$/, "", text)
    gsub(/\\"/, "\"", text)
    return text
}

/"Action":"output"/ {
    pkg = field("Package")
    line = field("Output")
    if (line ~ /^WARNING: DATA RACE/) racing[pkg] = 1
    if (racing[pkg]) races[pkg] = races[pkg] line "\n"
    if (line ~ /^==========/) racing[pkg] = 0
    if (sub(/^ +[^ ]+\.go:[0-9]+: /, "", line)) last[pkg, field("Test")] = line
}

/"Action":"skip".*"Test":/ {
    reason = last[field("Package"), field("Test")]
    if (hidden != "" && reason ~ hidden) reason = "wide tier only: run dev/test wide"
    skips[reason == "" ? "no reason given" : reason]++
}

# A test's time is the sum of its innermost subtests, because its own includes their wait for a turn.
/"Action":"(pass|fail)".*"Test":/ {
    pkg = field("Package")
    sub(/^github.com\/postrider\/postrider\//, "", pkg)
    name = field("Test")
    innermost = !((FILENAME, pkg, name) in parents)
    while (sub(/\/[^\/]*$/, "", name)) parents[FILENAME, pkg, name]
    if (innermost && match($0, /"Elapsed":[0-9.]+/)) seconds[pkg " " name] += substr($0, RSTART + 10, RLENGTH - 10)
}

END {
    print "the slowest tests, with their subtests' times added up:"
    fflush()
    slowest = "sort -rn | sed -n 1,10p"
    for (name in seconds) printf "%7.1f s  %s\n", seconds[name], name | slowest
    close(slowest)
    for (reason in skips) printf "%5d skipped: %s\n", skips[reason], reason | "sort -rn"
    close("sort -rn")
    for (pkg in races) printf "\n%s:\n%s", pkg, races[pkg]
}
