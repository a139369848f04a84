package relay_test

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
	daemon  = library + "/relay"
)

// mayImport holds, for each package, the packages of the project it may import: those to its right in
// ARCHITECTURE.md. A package that is missing here fails the test: it needs a place in the drawing.
var mayImport = map[string][]string{
	library + "/internal/cascade":           {library + "/outbox"},
	library + "/internal/cloudevents":       {},
	library + "/internal/copytopic":         {},
	library + "/internal/jsonpath":          {},
	library + "/internal/sqlitebusy":        {},
	library + "/outbox":                     {library + "/internal/sqlitebusy"},
	library + "/outbox/outboxpgx":           {library + "/outbox"},
	library + "/outbox/outboxtest":          {library + "/outbox"},
	library + "/inbox":                      {library + "/internal/cascade", library + "/outbox", library + "/internal/sqlitebusy"},
	library + "/inbox/inboxpgx":             {library + "/outbox", library + "/outbox/outboxpgx", library + "/inbox"},
	library + "/inbox/consumer":             {library + "/internal/shellquote", library + "/internal/cloudevents", library + "/outbox", library + "/inbox", library + "/internal/copytopic"},
	library + "/inbox/consumer/consumerpgx": {library + "/inbox/consumer"},
	library + "/schema":                     {library + "/outbox"},
	library + "/inbox/observe":              {library + "/inbox/consumer"},

	daemon:                {daemon + "/internal/text/credential", library + "/internal/cloudevents", library + "/internal/jsonpath", daemon + "/internal/db/markerr", library + "/outbox"},
	daemon + "/relaytest": {daemon, library + "/outbox", library + "/schema"},
	daemon + "/postgres":  {daemon + "/internal/table/mapping", daemon + "/internal/ops/preflight", daemon + "/internal/db/pgtable", daemon + "/internal/db/dburl", daemon + "/internal/db/markerr", daemon, daemon + "/internal/table/sqlstore", library + "/outbox", library + "/schema"},
	daemon + "/mysql":     {daemon + "/internal/smallfile", daemon + "/internal/table/mapping", daemon + "/internal/ops/preflight", daemon + "/internal/db/dburl", daemon + "/internal/text/duration", daemon + "/internal/db/markerr", daemon + "/internal/db/position", daemon, daemon + "/internal/table/sqlstore", library + "/outbox", library + "/schema"},
	daemon + "/sqlite":    {daemon + "/internal/table/mapping", daemon + "/internal/ops/preflight", daemon + "/internal/db/dburl", daemon + "/internal/text/duration", daemon + "/internal/db/markerr", daemon + "/internal/db/position", daemon, daemon + "/internal/table/sqlstore", library + "/outbox", library + "/schema"},
	daemon + "/kafka":     {daemon + "/internal/smallfile", daemon + "/internal/text/javaprops", daemon + "/internal/broker/kafkaauth", daemon + "/internal/broker/keystore", daemon + "/internal/broker/txnguard", daemon + "/internal/broker/recordsize", daemon + "/internal/ops/preflight", daemon + "/internal/cdc", daemon + "/internal/db/position", daemon, library + "/outbox", library + "/schema"},
	daemon + "/config":    {daemon + "/internal/text/envref", library + "/internal/shellquote", daemon + "/internal/console/httpaddr", daemon + "/protect", daemon + "/internal/text/credential", library + "/internal/cloudevents", daemon + "/internal/text/javaprops", daemon + "/internal/table/mapping", daemon + "/internal/db/dburl", daemon + "/internal/text/duration", daemon, library + "/outbox", library + "/schema"},
	daemon + "/api":       {daemon},
	daemon + "/app": {library + "/internal/cloudevents", daemon + "/internal/ops/overview", daemon + "/internal/console/access", daemon + "/internal/console", daemon + "/internal/text/credential", daemon + "/internal/table/mapped", daemon + "/internal/encoder", daemon + "/internal/tracing", daemon + "/internal/cdc/parked", daemon + "/internal/ops", daemon + "/internal/cdc", daemon + "/internal/cdc/logrelay", daemon + "/internal/cdc/source", daemon + "/internal/cdc/tail", daemon + "/internal/retention", daemon + "/internal/db/position", daemon, daemon + "/postgres", daemon + "/mysql", daemon + "/sqlite", daemon + "/kafka",
		daemon + "/config", daemon + "/api", library + "/outbox", library + "/schema", library + "/internal/copytopic"},
	daemon + "/demo/broker": {},
	daemon + "/demo": {daemon + "/internal/ops/overview", daemon + "/config", daemon + "/internal/console/access", daemon + "/internal/console", daemon + "/internal/table/sqlstore", daemon, daemon + "/demo/broker", daemon + "/sqlite", daemon + "/kafka", daemon + "/api",
		library + "/outbox", library + "/inbox", library + "/schema"},
	daemon + "/internal/text/duration":   {},
	daemon + "/internal/db/dburl":        {},
	daemon + "/internal/table/mapping":   {daemon, daemon + "/internal/text/duration", library + "/internal/jsonpath"},
	daemon + "/internal/db/markerr":      {},
	daemon + "/internal/table/sqlstore":  {daemon + "/internal/db/pgtable", library + "/internal/cascade", daemon + "/internal/ops/preflight", daemon + "/internal/table/mapping", daemon, daemon + "/internal/db/markerr", library + "/outbox"},
	daemon + "/internal/broker/txnguard": {},
	daemon + "/deadletters":              {library + "/internal/shellquote", daemon + "/internal/broker/txnguard", daemon, library + "/inbox/consumer", daemon + "/internal/broker/topicread", library + "/internal/copytopic"},
	daemon + "/internal/db/position":     {},
	daemon + "/internal/ops":             {library + "/inbox/consumer", daemon + "/internal/text/credential", daemon + "/internal/text/duration", library + "/internal/cloudevents", library + "/internal/jsonpath", daemon + "/deadletters", daemon + "/protect", daemon + "/internal/table/sqlstore", daemon + "/internal/cdc", daemon + "/internal/cdc/logrelay", daemon + "/internal/cdc/parked", daemon + "/internal/cdc/source", daemon + "/internal/retention", daemon, daemon + "/config", daemon + "/kafka", daemon + "/internal/db/position"},
	daemon + "/cmd/postrider": {library + "/internal/shellquote", daemon + "/internal/console/access", daemon + "/internal/keyfile", daemon + "/internal/encoder", daemon + "/internal/text/credential", daemon + "/internal/schemadiff", daemon + "/internal/schemadir", daemon + "/internal/setup/infer", daemon + "/internal/table/mapping", daemon + "/internal/table/mapped", daemon + "/internal/ops/preview", daemon + "/internal/ops/verify", daemon + "/internal/db/dburl", daemon + "/internal/ops/doctor", daemon + "/internal/ops/preflight", daemon + "/internal/cdc/parked", daemon + "/internal/setup/debezium", daemon + "/internal/retention/archive", daemon + "/internal/retention/capacity", daemon + "/internal/retention", daemon + "/internal/retention/partition", daemon + "/internal/text/duration", daemon, daemon + "/internal/ops", daemon + "/app", daemon + "/config", daemon + "/deadletters", daemon + "/demo", daemon + "/kafka",
		library + "/outbox", library + "/inbox", library + "/inbox/consumer", library + "/schema"},

	daemon + "/internal/retention":           {library + "/outbox", daemon, daemon + "/config", daemon + "/internal/retention/archive", daemon + "/internal/retention/partition", daemon + "/internal/table/sqlstore", daemon + "/mysql", daemon + "/postgres"},
	daemon + "/internal/retention/partition": {library + "/outbox", daemon},
	daemon + "/internal/cdc":                 {daemon},
	daemon + "/internal/cdc/logrelay":        {daemon, daemon + "/internal/cdc"},
	daemon + "/internal/cdc/parked":          {library + "/internal/cascade", daemon + "/internal/table/mapped", daemon + "/internal/table/mapping", daemon + "/internal/table/sqlstore", daemon + "/mysql", daemon + "/postgres", daemon, library + "/outbox"},
	daemon + "/internal/cdc/tail":            {daemon},
	daemon + "/internal/cdc/source":          {daemon, daemon + "/config", daemon + "/internal/cdc", daemon + "/internal/cdc/binlog", daemon + "/internal/cdc/pgwal"},
	daemon + "/internal/retention/archive":   {daemon, daemon + "/internal/table/sqlstore"},
	daemon + "/internal/text/envref":         {},
	daemon + "/internal/setup/infer":         {daemon + "/internal/text/envref", library + "/internal/shellquote", daemon + "/internal/text/credential", daemon, daemon + "/config", daemon + "/internal/table/mapping", library + "/internal/jsonpath", library + "/outbox"},
	daemon + "/internal/setup/debezium":      {daemon + "/internal/text/credential", daemon + "/internal/text/javaprops", daemon + "/internal/table/mapping", daemon, daemon + "/config", library + "/outbox"},
	daemon + "/internal/retention/capacity":  {daemon + "/internal/text/duration", daemon + "/internal/retention/partition", daemon + "/internal/table/sqlstore"},
	daemon + "/internal/tracing":             {daemon + "/internal/smallfile", daemon, daemon + "/internal/cdc"},
	daemon + "/internal/ops/preflight":       {daemon},
	daemon + "/internal/ops/doctor":          {library + "/internal/shellquote", daemon + "/internal/retention", daemon + "/internal/encoder", daemon + "/internal/table/mapped", library + "/outbox", daemon, daemon + "/config", daemon + "/kafka", daemon + "/mysql", daemon + "/postgres", daemon + "/sqlite", daemon + "/internal/cdc", daemon + "/internal/cdc/parked", daemon + "/internal/cdc/source", daemon + "/internal/ops", daemon + "/internal/db/position", daemon + "/internal/ops/preflight", daemon + "/internal/table/sqlstore"},
	daemon + "/internal/ops/overview":        {daemon, daemon + "/api", daemon + "/config", daemon + "/kafka", daemon + "/internal/ops", daemon + "/internal/ops/doctor", daemon + "/internal/ops/preflight", daemon + "/internal/broker/topicread"},
	daemon + "/internal/broker/recordsize":   {daemon},
	daemon + "/internal/ops/preview":         {daemon + "/protect", daemon, daemon + "/app", daemon + "/config", daemon + "/kafka", daemon + "/internal/cdc", daemon + "/internal/cdc/parked", daemon + "/internal/cdc/source", daemon + "/internal/encoder", daemon + "/internal/broker/recordsize", daemon + "/internal/table/sqlstore"},
	daemon + "/internal/text/credential":     {},
	daemon + "/internal/smallfile":           {},
	library + "/internal/shellquote":         {},
	daemon + "/internal/text/javaprops":      {},
	daemon + "/catalog":                      {daemon + "/internal/schemadir", library + "/internal/jsonpath"},
	daemon + "/internal/schemadir":           {},
	daemon + "/internal/schemadiff":          {daemon + "/internal/schemadir", library + "/internal/jsonpath"},
	daemon + "/internal/broker/kafkaauth":    {},
	daemon + "/internal/broker/keystore":     {},
	daemon + "/internal/keyfile":             {daemon + "/internal/smallfile"},
	daemon + "/protect":                      {daemon + "/internal/smallfile", daemon + "/internal/keyfile", library + "/internal/jsonpath"},
	daemon + "/internal/table/mapped":        {library + "/outbox", daemon, daemon + "/internal/table/mapping", daemon + "/internal/db/markerr", daemon + "/internal/db/position", daemon + "/internal/ops/preflight", daemon + "/internal/table/sqlstore", daemon + "/mysql", daemon + "/postgres", daemon + "/sqlite"},
	daemon + "/internal/broker/topicread":    {},
	daemon + "/internal/console/httpaddr":    {},
	daemon + "/internal/console/access":      {daemon, daemon + "/config", daemon + "/internal/console/httpaddr"},
	daemon + "/internal/console":             {library + "/internal/shellquote", daemon + "/internal/ops/overview", daemon + "/internal/console/httpaddr", daemon, daemon + "/api", daemon + "/config", daemon + "/deadletters", daemon + "/kafka", daemon + "/internal/console/access", daemon + "/internal/text/credential", daemon + "/internal/text/duration", daemon + "/internal/ops", daemon + "/internal/ops/doctor", daemon + "/internal/ops/verify", daemon + "/internal/ops/preflight", daemon + "/internal/table/sqlstore"},
	daemon + "/internal/encoder":             {daemon + "/internal/keyfile", daemon + "/protect", daemon + "/catalog", daemon + "/internal/table/mapping", daemon, daemon + "/config", daemon + "/mysql", library + "/outbox"},
	daemon + "/internal/ops/verify":          {library + "/internal/shellquote", library + "/internal/cloudevents", daemon + "/protect", daemon, daemon + "/config", daemon + "/deadletters", daemon + "/kafka", daemon + "/internal/encoder", daemon + "/internal/ops", daemon + "/internal/table/sqlstore", daemon + "/internal/broker/topicread", library + "/inbox"},
	daemon + "/internal/db/pgtable":          {daemon + "/internal/table/mapping", daemon},
	daemon + "/internal/cdc/pgwal":           {daemon + "/internal/table/mapping", library + "/outbox", daemon, daemon + "/internal/cdc", daemon + "/internal/db/pgtable", daemon + "/internal/table/sqlstore", daemon + "/postgres"},
	daemon + "/internal/cdc/binlog":          {library + "/outbox", daemon + "/internal/table/mapping", daemon, daemon + "/internal/cdc", daemon + "/internal/table/sqlstore", daemon + "/mysql"},
}

// thirdParty holds the modules that a package of the library may use. The library's users have their
// own versions of drivers: what it does not need it does not name.
var thirdParty = map[string][]string{
	library + "/internal/copytopic":         {"github.com/twmb/franz-go"},
	library + "/inbox/observe":              {"github.com/prometheus/client_golang/prometheus", "go.opentelemetry.io/otel"},
	library + "/outbox/outboxpgx":           {"github.com/jackc/pgx/v5"},
	library + "/inbox/inboxpgx":             {"github.com/jackc/pgx/v5"},
	library + "/inbox/consumer":             {library + "/internal/shellquote", "github.com/twmb/franz-go"},
	library + "/inbox/consumer/consumerpgx": {"github.com/jackc/pgx/v5"},
}

// outside are trees that nothing ships from.
var outside = []string{library + "/bench", library + "/examples", library + "/dev", daemon + "/crashtest",
	daemon + "/internal/tests", daemon + "/internal/tests/tier"}

type listed struct {
	ImportPath string
	Imports    []string
	Standard   bool
}

func list(t *testing.T, pattern string) []listed {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-json=ImportPath,Imports", pattern)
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
		allowed, known := mayImport[p.ImportPath]
		if !known {
			t.Errorf("%s has no place in the import rules", p.ImportPath)
			continue
		}
		for _, imp := range p.Imports {
			switch {
			case strings.HasPrefix(imp, library):
				if !slices.Contains(allowed, imp) {
					t.Errorf("%s imports %s: not to its right", p.ImportPath, imp)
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

// TestImports_RelayKnowsNoTechnology holds that the flow knows no database, no Kafka client, no
// configuration and no HTTP.
func TestImports_RelayKnowsNoTechnology(t *testing.T) {
	t.Parallel()
	for _, p := range list(t, daemon) {
		for _, imp := range p.Imports {
			for _, banned := range []string{"database/sql", "net/http", "github.com/", "modernc.org/"} {
				if strings.HasPrefix(imp, banned) && !strings.HasPrefix(imp, library) {
					t.Errorf("%s imports %s", p.ImportPath, imp)
				}
			}
		}
	}
}
