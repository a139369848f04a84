package layers

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	library = "github.com/postrider/postrider"
	payload = library + "/payload"
	daemon  = library + "/relay"

	consumerPart = library + "/inbox/consumer/internal/"
)

// mayImport holds, for each package of the library, the packages of the project that it may import. A package that is
// missing here, or from folders, fails the test.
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
	library + "/internal/position":     {library + "/internal/failure", library + "/outbox"},
	library + "/internal/followup":     {},
	library + "/internal/parkedname":   {},
	library + "/internal/diagnosis":    {},
	library + "/internal/pgerror":      {},
	library + "/internal/pgurl":        {},
	library + "/internal/replaytime":   {},
	library + "/internal/typename":     {},
	library + "/internal/wrapper":      {library + "/internal/jsonpath"},
	library + "/internal/similar":      {},
	library + "/internal/smallfile":    {},
	library + "/internal/sqlitebusy":   {},
	library + "/outbox":                {library + "/internal/followup", library + "/internal/eventtype", library + "/internal/parkedname", library + "/internal/pgerror", library + "/internal/sqlitebusy"},
	library + "/outbox/outboxpgx":      {library + "/internal/followup", library + "/outbox"},
	library + "/outbox/outboxtest":     {library + "/outbox"},
	library + "/inbox":                 {library + "/internal/cascade", library + "/internal/diagnosis", library + "/outbox", library + "/internal/pgerror", library + "/internal/sqlitebusy", library + "/internal/replaytime"},
	library + "/inbox/inboxpgx":        {library + "/outbox", library + "/outbox/outboxpgx", library + "/inbox"},
	library + "/inbox/consumer": {library + "/internal/shellquote", library + "/internal/cloudevents", library + "/outbox", library + "/inbox", library + "/internal/copytopic",
		library + "/internal/jsonpath", library + "/internal/wrapper", library + "/internal/replaytime", library + "/internal/consumerlink", library + "/internal/eventtype",
		library + "/internal/offsetmeta", library + "/internal/pgerror", library + "/internal/position", library + "/internal/followup",
		library + "/internal/failure", consumerPart + "health", consumerPart + "keyqueue", consumerPart + "member", consumerPart + "txn", consumerPart + "wait"},
	consumerPart + "health":                  {},
	consumerPart + "keyqueue":                {library + "/internal/offsetmeta"},
	consumerPart + "wait":                    {},
	consumerPart + "member":                  {consumerPart + "health", consumerPart + "keyqueue", consumerPart + "wait", library + "/internal/copytopic", library + "/internal/consumerlink", library + "/internal/kafkatool", library + "/internal/offsetmeta", library + "/internal/position", library + "/internal/shellquote"},
	consumerPart + "txn":                     {consumerPart + "health", consumerPart + "wait", library + "/internal/position", library + "/internal/consumerlink", library + "/internal/failure", library + "/outbox"},
	library + "/internal/failure":            {library + "/inbox", library + "/internal/consumerlink", library + "/internal/pgerror", library + "/outbox"},
	library + "/inbox/consumer/consumerpgx":  {library + "/inbox/consumer", library + "/internal/followup", library + "/internal/consumerlink", library + "/internal/failure", library + "/internal/pgurl", library + "/outbox"},
	library + "/inbox/consumer/consumertest": {library + "/inbox/consumer", library + "/internal/consumerlink", library + "/outbox", library + "/outbox/outboxtest"},
	library + "/schema":                      {library + "/internal/diagnosis", library + "/internal/pgerror", library + "/outbox"},
	library + "/inbox/observe":               {library + "/inbox/consumer"},
	library + "/internal/shellquote":         {},

	payload + "/protect":             {library + "/internal/jsonpath", library + "/internal/similar", library + "/internal/smallfile", payload + "/internal/keyfile", library + "/internal/wrapper", library + "/internal/typename"},
	payload + "/catalog":             {library + "/internal/jsonpath", payload + "/internal/schemadir", payload + "/internal/schemadiff", library + "/internal/typename"},
	payload + "/internal/keyfile":    {library + "/internal/smallfile"},
	payload + "/internal/schemadir":  {library + "/internal/diagnosis", library + "/internal/similar", library + "/internal/smallfile"},
	payload + "/internal/schemadiff": {library + "/internal/jsonpath", payload + "/internal/schemadir"},
}

// folders are those of the relay module, from the bottom of ARCHITECTURE.md's table to its top. A package may import those of
// its own folder and of earlier ones. A name covers its subfolders, unless they are listed themselves.
var folders = strings.Fields(`text task share event record engine source kafka config record/encoder observe retention source/store
	ops console run dev demo app cmd`)

// kafkaLayers orders the packages under kafka in the same way. The others there are helpers, and come first.
var kafkaLayers = strings.Fields("kafka kafka/settings kafka/progress kafka/conn kafka/topics kafka/control kafka/facts kafka/idempotent kafka/txn kafka/binding kafka/lanes kafka/cluster")

// backends are reached through package store by every folder above it, except the demo, which is tied to SQLite.
var backends = strings.Fields("source/postgres source/mysql source/sqlite source/mysql/binlog source/postgres/pgwal source/cdc/parked source/table source/drivers")

func shortName(importPath string) string {
	return strings.TrimPrefix(strings.TrimPrefix(importPath, daemon+"/"), "internal/")
}

// placeIn returns -1 for a package that the list does not cover.
func placeIn(list []string, name string) int {
	for ; name != "."; name = path.Dir(name) {
		if i := slices.Index(list, name); i >= 0 {
			return i
		}
	}
	return -1
}

func mayBeImported(from, imp string) bool {
	if !strings.HasPrefix(from, daemon) {
		return slices.Contains(mayImport[from], imp)
	} else if !strings.HasPrefix(imp, daemon) {
		return true
	}
	from, imp = shortName(from), shortName(imp)
	place := placeIn(folders, from)
	switch {
	case imp == "engine": // There is one way to build a relay.
		return from == "run"
	case slices.Contains(backends, imp) && place > placeIn(folders, "source/store"):
		return from == "demo"
	case strings.HasPrefix(from, "kafka/") && strings.HasPrefix(imp, "kafka/"):
		return placeIn(kafkaLayers, imp) <= placeIn(kafkaLayers, from)
	}
	return placeIn(folders, imp) >= 0 && placeIn(folders, imp) <= place
}

func TestImports_ArchitectureListsTheFolders(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../../ARCHITECTURE.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## The relay\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z/]+)` \\|").FindAllStringSubmatch(section, -1) {
		listed = slices.Insert(listed, 0, row[1])
	}
	require.Equal(t, folders, listed)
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
	payload + "/internal/schemadir":  {"github.com/santhosh-tekuri/jsonschema/v6"},
	payload + "/internal/schemadiff": {"github.com/santhosh-tekuri/jsonschema/v6"},
}

// outside are trees that nothing ships from.
var outside = []string{daemon + "/bench", library + "/examples", library + "/dev", daemon + "/internal/tests"}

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
		if _, known := mayImport[p.ImportPath]; !known && placeIn(folders, shortName(p.ImportPath)) < 0 {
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
