# Usage: apidiff -m -incompatible OLD NEW | awk -v module=DIR -f documented.awk PAGE... -
#
# Keeps the findings about names that the pages show as code, and any line that is no finding. A documented type keeps
# all of its fields and methods. A documented member also counts if the manual never names its type.

# show records each name in a piece of code, alone and with the name before its dot.
function show(code,    name, before) {
    while (match(code, /[A-Za-z_][A-Za-z0-9_]*/)) {
        name = substr(code, RSTART, RLENGTH)
        if (RSTART == 2 && code ~ /^\./) shown[before "." name] = 1
        shown[before = name] = 1
        code = substr(code, RSTART + RLENGTH)
    }
}

FILENAME ~ /\.md$/ {
    if (sub(/^ *```/, "")) {
        fenced = !fenced
        language = $0
    } else if (fenced) {
        if (language == "go") show($0)
    } else if (FILENAME !~ /upgrading\.md$/) {
        for (i = 2; i <= split($0, spans, "`"); i += 2) show(spans[i])
    }
    next
}

/^Ignoring internal package/ { next }
!/^- / { print; next }

# Of the relay, the manual shows only package app, and always writes its names as app.Name.
/^- package / { if (module != "relay" || /\/relay\/app: /) print; next }
{
    subject = substr($0, 3, index($0, ": ") - 3)
    gsub(/[(*)]/, "", subject)
    if (module == "relay") {
        while (match(subject, /\/app\.[A-Za-z0-9_]+/)) {
            if (substr(subject, RSTART + 1, RLENGTH - 1) in shown) { print; next }
            subject = substr(subject, RSTART + RLENGTH)
        }
        next
    }
    gsub(/\[[^]]*\]/, "", subject) # type parameters
    for (i = split(subject, names, /[^A-Za-z0-9_]+/); i > 0; i--) {
        if (names[i] ~ /^[A-Z]/ && names[i] in shown) { print; next }
    }
}
