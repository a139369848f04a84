package layers

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// parts are the folders of the Go libraries, from the bottom to the top. A package may import those of its own row and of
// earlier ones. A name covers its subfolders, unless they are listed themselves.
var parts = [][]string{
	{"internal/base"},
	{"outbox", "schema"},
	{"internal/position"},
	{"internal/backlog"},
	{"internal/decode"},
	{"internal/inbox", "inbox"},
	{"internal/kafka"},
	{"inbox/consumer", "inbox/observe", "payload"},
}

// thirdParty holds the modules that a package may use. Users have their own versions of drivers, so a package that they
// import for its database alone names none.
var thirdParty = map[string][]string{
	"internal/backlog":            {"github.com/twmb/franz-go"},
	"internal/kafka":              {"github.com/twmb/franz-go", "github.com/klauspost/compress/zstd"}, // franz-go links it anyway.
	"internal/kafka/copytopic":    {"github.com/twmb/franz-go"},
	"internal/kafka/owntopic":     {"github.com/twmb/franz-go"},
	"internal/kafka/kafkatool":    {"github.com/twmb/franz-go"},
	"internal/base/smallfile":     {"golang.org/x/text"}, // pgx links it anyway.
	"internal/inbox/consumerlink": {"github.com/twmb/franz-go"},
	"inbox/consumer":              {"github.com/twmb/franz-go"},
	"inbox/consumer/consumertest": {"github.com/twmb/franz-go"},
	"inbox/consumer/consumerpgx":  {"github.com/jackc/pgx/v5"},
	"inbox/inboxpgx":              {"github.com/jackc/pgx/v5"},
	"inbox/observe":               {"github.com/prometheus/client_golang/prometheus", "go.opentelemetry.io/otel"},
	"outbox/outboxpgx":            {"github.com/jackc/pgx/v5"},
	"payload/protect":             {"github.com/tink-crypto/tink-go/v2", "golang.org/x/text"},
	"payload/catalog":             {"github.com/santhosh-tekuri/jsonschema/v6"},
	"payload/internal/keyfile":    {"github.com/tink-crypto/tink-go/v2"},
	"payload/internal/schemadir":  {"github.com/santhosh-tekuri/jsonschema/v6"},
	"payload/internal/schemadiff": {"github.com/santhosh-tekuri/jsonschema/v6"},
}

// rowOf returns -1 for a package that no part covers.
func rowOf(name string) int {
	names := slices.Concat(parts...)
	i := placeIn(names, name)
	return slices.IndexFunc(parts, func(row []string) bool { return i >= 0 && slices.Contains(row, names[i]) })
}

// libraryPackages returns the packages that users can import, and those below them, by their paths in the repository.
func libraryPackages(t *testing.T) map[string]listed {
	t.Helper()
	packages := map[string]listed{}
	for _, p := range list(t, library+"/...") {
		if name := strings.TrimPrefix(p.ImportPath, library+"/"); !regexp.MustCompile("^(relay|examples|dev)(/|$)").MatchString(name) {
			packages[name] = p
		}
	}
	require.Contains(t, packages, "payload/protect")
	return packages
}

func TestLibrary_PartsImportOneWay(t *testing.T) {
	t.Parallel()
	for name, p := range libraryPackages(t) {
		for _, imp := range p.Imports {
			if other, isOwn := strings.CutPrefix(imp, library+"/"); isOwn && (rowOf(other) < 0 || rowOf(other) > rowOf(name)) {
				t.Errorf("%s may not import %s", name, other)
			} else if host, _, _ := strings.Cut(imp, "/"); !isOwn && strings.Contains(host, ".") &&
				!slices.ContainsFunc(thirdParty[name], func(m string) bool { return strings.HasPrefix(imp, m) }) {
				t.Errorf("%s imports %s: the library stays near the standard library", name, imp)
			}
		}
		if rowOf(name) < 0 {
			t.Errorf("%s belongs to no part", name)
		}
	}
}

// A service that only writes, or only deduplicates, must not link a Kafka client or another driver than its own.
func TestLibrary_PackagesWithoutAConsumerLinkNoClient(t *testing.T) {
	t.Parallel()
	packages := libraryPackages(t)
	for _, name := range []string{"outbox", "outbox/outboxtest", "schema", "inbox", "payload/protect", "payload/catalog"} {
		for left := []string{name}; len(left) > 0; left = left[1:] {
			for _, imp := range packages[left[0]].Imports {
				require.NotRegexp(t, "franz-go|jackc", imp, "%s links it through %s", name, left[0])
				if other, isOwn := strings.CutPrefix(imp, library+"/"); isOwn {
					left = append(left, other)
				}
			}
		}
	}
}

// TestImports_PayloadNeverImportsTheRelay includes tests, whose imports would also end up in go.mod.
func TestImports_PayloadNeverImportsTheRelay(t *testing.T) {
	t.Parallel()
	for name, p := range libraryPackages(t) {
		for _, imp := range slices.Concat(p.Imports, p.TestImports, p.XTestImports) {
			if strings.HasPrefix(imp, payload) && !strings.HasPrefix(name, "payload") || strings.HasPrefix(imp, daemon) {
				t.Errorf("%s may not import %s", name, imp)
			}
		}
	}
}
