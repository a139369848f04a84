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
)

// folders are those of the relay module, from the bottom of ARCHITECTURE.md's table to its top. A package may import those of
// its own folder and of earlier ones. Only top folders have a place, so any loop among them breaks this order.
var folders = strings.Fields(`text task share event record engine source kafka config adopt format observe retention store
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

func folderOf(name string) int {
	top, _, _ := strings.Cut(name, "/")
	return slices.Index(folders, top)
}

func mayBeImported(from, imp string) bool {
	if !strings.HasPrefix(imp, daemon) {
		return true
	}
	from, imp = shortName(from), shortName(imp)
	place := folderOf(from)
	switch {
	case imp == "engine": // There is one way to build a relay.
		return from == "run"
	case slices.Contains(backends, imp) && place > folderOf("store"):
		return from == "demo"
	case strings.HasPrefix(from, "kafka/") && strings.HasPrefix(imp, "kafka/"):
		return placeIn(kafkaLayers, imp) <= placeIn(kafkaLayers, from)
	}
	return folderOf(imp) >= 0 && folderOf(imp) <= place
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
	for _, p := range list(t, daemon+"/...") {
		if slices.ContainsFunc(outside, func(dir string) bool { return strings.HasPrefix(p.ImportPath, dir) }) {
			continue
		}
		if folderOf(shortName(p.ImportPath)) < 0 {
			t.Errorf("%s has no place in the import rules", p.ImportPath)
			continue
		}
		for _, imp := range p.Imports {
			if !mayBeImported(p.ImportPath, imp) {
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
