module github.com/postrider/postrider/dev/apimoves

go 1.26.0

// At least the version that apidiff requires (APIDIFF_VERSION in dev/versions.sh), to read its files.
require golang.org/x/tools v0.54.0
