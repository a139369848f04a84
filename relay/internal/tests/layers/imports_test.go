package layers

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const (
	library = "github.com/postrider/postrider"
	payload = library + "/payload"
	daemon  = library + "/relay"

	consumerPart = library + "/inbox/consumer/internal/"
)

// mayImport holds, for each package of the library, the packages of the project that it may import. A package that is
// missing here, or from layers, fails the test.
var mayImport = map[string][]string{
	library + "/internal/cascade":      {library + "/outbox"},
	library + "/internal/cloudevents":  {},
	library + "/internal/consumerlink": {library + "/outbox"},
	library + "/internal/eventtype":    {},
	library + "/internal/copytopic":    {library + "/internal/owntopic"},
	library + "/internal/owntopic":     {},
	library + "/internal/jsonpath":     {},
	library + "/internal/kafkatool":    {library + "/internal/shellquote"},
	library + "/internal/offsetmeta":   {library + "/internal/position"},
	library + "/internal/position":     {library + "/outbox"},
	library + "/internal/parkedname":   {},
	library + "/internal/diagnosis":    {},
	library + "/internal/pgerror":      {},
	library + "/internal/pgurl":        {},
	library + "/internal/replaytime":   {},
	library + "/internal/typename":     {},
	library + "/internal/wrapper":      {library + "/internal/jsonpath"},
	library + "/internal/smallfile":    {},
	library + "/internal/sqlitebusy":   {},
	library + "/outbox":                {library + "/internal/eventtype", library + "/internal/parkedname", library + "/internal/pgerror", library + "/internal/sqlitebusy"},
	library + "/outbox/outboxpgx":      {library + "/outbox"},
	library + "/outbox/outboxtest":     {library + "/outbox"},
	library + "/inbox":                 {library + "/internal/cascade", library + "/internal/diagnosis", library + "/outbox", library + "/internal/pgerror", library + "/internal/sqlitebusy", library + "/internal/replaytime"},
	library + "/inbox/inboxpgx":        {library + "/outbox", library + "/outbox/outboxpgx", library + "/inbox"},
	library + "/inbox/consumer": {library + "/internal/shellquote", library + "/internal/cloudevents", library + "/outbox", library + "/inbox", library + "/internal/copytopic",
		library + "/internal/jsonpath", library + "/internal/wrapper", library + "/internal/replaytime", library + "/internal/consumerlink", library + "/internal/eventtype",
		library + "/internal/offsetmeta", library + "/internal/pgerror", library + "/internal/position",
		library + "/internal/failure", consumerPart + "health", consumerPart + "keyqueue", consumerPart + "member", consumerPart + "txn", consumerPart + "wait"},
	consumerPart + "health":                  {},
	consumerPart + "keyqueue":                {library + "/internal/offsetmeta"},
	consumerPart + "wait":                    {},
	consumerPart + "member":                  {consumerPart + "health", consumerPart + "keyqueue", consumerPart + "wait", library + "/internal/copytopic", library + "/internal/consumerlink", library + "/internal/kafkatool", library + "/internal/offsetmeta", library + "/internal/position", library + "/internal/shellquote"},
	consumerPart + "txn":                     {consumerPart + "health", consumerPart + "wait", library + "/internal/consumerlink", library + "/internal/failure", library + "/outbox"},
	library + "/internal/failure":            {library + "/inbox", library + "/internal/consumerlink", library + "/internal/pgerror", library + "/outbox"},
	library + "/inbox/consumer/consumerpgx":  {library + "/inbox/consumer", library + "/internal/consumerlink", library + "/internal/failure", library + "/internal/pgurl", library + "/outbox"},
	library + "/inbox/consumer/consumertest": {library + "/inbox/consumer", library + "/internal/consumerlink", library + "/outbox", library + "/outbox/outboxtest"},
	library + "/schema":                      {library + "/internal/diagnosis", library + "/internal/pgerror", library + "/outbox"},
	library + "/inbox/observe":               {library + "/inbox/consumer"},
	library + "/internal/shellquote":         {},

	payload + "/protect":             {library + "/internal/jsonpath", library + "/internal/smallfile", payload + "/internal/keyfile", library + "/internal/wrapper", library + "/internal/typename"},
	payload + "/catalog":             {library + "/internal/jsonpath", payload + "/internal/schemadir", payload + "/internal/schemadiff", library + "/internal/typename"},
	payload + "/internal/keyfile":    {library + "/internal/smallfile"},
	payload + "/internal/schemadir":  {library + "/internal/diagnosis"},
	payload + "/internal/schemadiff": {library + "/internal/jsonpath", payload + "/internal/schemadir"},
}

// layers orders the packages of the relay module, as ARCHITECTURE.md does. A package may import those of its own
// layer and of earlier ones. A name covers its subpackages, unless they are listed themselves.
var layers = [][]string{
	{"internal/engine/gate", "internal/text", "internal/share", "internal/text/reload", "internal/task", "internal/event", "internal/event/schedule", "internal/share/budget"},
	{"internal/engine", "internal/record"}, // the engine
	{"internal/source/db", "internal/observe/condition", "internal/observe/endpoints", "internal/record/partitioner", "internal/source/postgres/pgtable", "internal/deadfacts", "internal/devlink", "internal/source/lineage", "internal/kafka", "internal/source/table/mapping", "internal/source/table/state", "internal/event/preflight", "internal/text/httpaddr", "internal/source/cdc", "internal/tests/relaytest"},
	{"internal/kafka/settings", "internal/kafka/progress"},
	{"internal/kafka/conn"},
	{"internal/kafka/topics"},
	{"internal/kafka/control"},
	{"internal/kafka/binding", "internal/kafka/idempotent", "internal/kafka/txn"}, // txn knows the group only through an interface
	{"internal/kafka/lanes"},
	{"internal/kafka/cluster"},
	{"internal/config", "internal/observe/metrics", "internal/source/table/sqlstore"},
	{"internal/source/table"},
	{"internal/source/table/scan"},
	{"internal/source/postgres", "internal/source/mysql", "internal/source/sqlite", "internal/ops/deadletters"},
	{"internal/source/drivers", "internal/observe/hooks", "internal/record/encoder", "internal/observe/tracing", "internal/retention", "internal/setup", "internal/config/infer", "internal/config/debezium", "internal/config/starter",
		"internal/source/mysql/binlog", "internal/source/postgres/pgwal", "internal/source/cdc/parked", "internal/source/cdc/logrelay", "internal/source/cdc/tail"},
	{"internal/source/store"},
	{"internal/source/store/logonly"},
	{"internal/ops"},
	{"internal/console"},
	{"app"},
	{"internal/demo", "internal/dev", "cmd"},
}

// backends are reached through package store by every layer above it, except the demo, which is tied to SQLite.
var backends = []string{"internal/source/postgres", "internal/source/mysql", "internal/source/sqlite", "internal/source/mysql/binlog", "internal/source/postgres/pgwal", "internal/source/cdc/parked", "internal/source/table", "internal/source/drivers"}

// layerOf returns -1 for a package that has no layer.
func layerOf(path string) int {
	name := strings.TrimPrefix(strings.TrimPrefix(path, daemon), "/")
	for {
		if i := slices.IndexFunc(layers, func(layer []string) bool { return slices.Contains(layer, name) }); i >= 0 {
			return i
		}
		end := strings.LastIndex(name, "/")
		if end < 0 {
			return -1
		}
		name = name[:end]
	}
}

func mayBeImported(from, imp string) bool {
	switch {
	case !strings.HasPrefix(from, daemon):
		return slices.Contains(mayImport[from], imp)
	case !strings.HasPrefix(imp, daemon), from == daemon+"/internal/kafka":
		return true
	case imp == daemon+"/protect", imp == daemon+"/catalog": // aliases, for programs that already import them
		return false
	case slices.Contains(backends, strings.TrimPrefix(imp, daemon+"/")):
		if layerOf(from) > layerOf(daemon+"/internal/source/store") && from != daemon+"/internal/demo" {
			return false
		}
	}
	return layerOf(imp) >= 0 && layerOf(imp) <= layerOf(from)
}

// thirdParty holds the modules that a package of the library may use. The library's users have their
// own versions of drivers: what it does not need it does not name.
var thirdParty = map[string][]string{
	consumerPart + "keyqueue":                {"github.com/twmb/franz-go"},
	consumerPart + "member":                  {"github.com/twmb/franz-go", "github.com/klauspost/compress/zstd"}, // franz-go links it anyway.
	library + "/internal/copytopic":          {"github.com/twmb/franz-go"},
	library + "/internal/smallfile":          {"golang.org/x/text"}, // pgx links it anyway.
	library + "/internal/owntopic":           {"github.com/twmb/franz-go"},
	library + "/internal/kafkatool":          {"github.com/twmb/franz-go"},
	library + "/internal/consumerlink":       {"github.com/twmb/franz-go"},
	library + "/inbox/consumer/consumertest": {"github.com/twmb/franz-go"},
	library + "/inbox/observe":               {"github.com/prometheus/client_golang/prometheus", "go.opentelemetry.io/otel"},
	library + "/outbox/outboxpgx":            {"github.com/jackc/pgx/v5"},
	library + "/inbox/inboxpgx":              {"github.com/jackc/pgx/v5"},
	library + "/inbox/consumer":              {library + "/internal/shellquote", "github.com/twmb/franz-go"},
	library + "/inbox/consumer/consumerpgx":  {"github.com/jackc/pgx/v5"},

	payload + "/protect":             {"github.com/tink-crypto/tink-go/v2", "golang.org/x/text"},
	payload + "/catalog":             {"github.com/santhosh-tekuri/jsonschema/v6"},
	payload + "/internal/keyfile":    {"github.com/tink-crypto/tink-go/v2"},
	payload + "/internal/schemadir":  {"github.com/santhosh-tekuri/jsonschema/v6", "golang.org/x/text"},
	payload + "/internal/schemadiff": {"github.com/santhosh-tekuri/jsonschema/v6"},
}

// outside are trees that nothing ships from.
var outside = []string{daemon + "/bench", library + "/examples", library + "/dev", daemon + "/crashtest",
	daemon + "/internal/tests", daemon + "/internal/tests/tier"}

type listed struct {
	ImportPath                string
	Imports                   []string
	TestImports, XTestImports []string
	Standard                  bool
}

func list(t *testing.T, pattern string) []listed {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-json=ImportPath,Imports,TestImports,XTestImports", pattern)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list %s: %v\n%s", pattern, err, stderr.String())
	}
	var pkgs []listed
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return pkgs
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
}

// TestImports_OnlyToTheRight holds the import directions of ARCHITECTURE.md.
func TestImports_OnlyToTheRight(t *testing.T) {
	t.Parallel()
	for _, p := range append(list(t, library+"/..."), list(t, daemon+"/...")...) {
		if slices.ContainsFunc(outside, func(dir string) bool { return strings.HasPrefix(p.ImportPath, dir) }) {
			continue
		}
		if _, known := mayImport[p.ImportPath]; !known && layerOf(p.ImportPath) < 0 {
			t.Errorf("%s has no place in the import rules", p.ImportPath)
			continue
		}
		for _, imp := range p.Imports {
			switch {
			case strings.HasPrefix(imp, library):
				if !mayBeImported(p.ImportPath, imp) {
					t.Errorf("%s may not import %s", p.ImportPath, imp)
				}
			case strings.HasPrefix(p.ImportPath, daemon):
			case strings.Contains(strings.SplitN(imp, "/", 2)[0], "."):
				if !slices.ContainsFunc(thirdParty[p.ImportPath], func(m string) bool { return strings.HasPrefix(imp, m) }) {
					t.Errorf("%s imports %s: the library stays near the standard library", p.ImportPath, imp)
				}
			}
		}
	}
}

// TestImports_PayloadNeverImportsTheRelay includes tests, whose imports would also end up in go.mod.
func TestImports_PayloadNeverImportsTheRelay(t *testing.T) {
	t.Parallel()
	packages := list(t, payload+"/...")
	if len(packages) == 0 {
		t.Fatal("the payload module is not in the workspace")
	}
	for _, p := range packages {
		for _, imp := range slices.Concat(p.Imports, p.TestImports, p.XTestImports) {
			if strings.HasPrefix(imp, daemon) {
				t.Errorf("%s may not import %s", p.ImportPath, imp)
			}
		}
	}
}

// TestImports_RelayKnowsNoTechnology holds that the flow knows no database, no Kafka client, no
// configuration and no HTTP.
func TestImports_RelayKnowsNoTechnology(t *testing.T) {
	t.Parallel()
	for _, p := range list(t, daemon+"/internal/engine") {
		for _, imp := range p.Imports {
			for _, banned := range []string{"database/sql", "net/http", "github.com/", "modernc.org/"} {
				if strings.HasPrefix(imp, banned) && !strings.HasPrefix(imp, library) {
					t.Errorf("%s imports %s", p.ImportPath, imp)
				}
			}
		}
	}
}
