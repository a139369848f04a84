package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	// suggestedCommand matches the commands that package advice completes.
	suggestedCommand = regexp.MustCompile(`(^|[ (\n])(kafka-[a-z-]+\.sh --bootstrap-server|postrider (archive|catalog|compare|config (print|validate)|` +
		`connect-config|deadletters|doctor|events|inbox|lanes|mode|partitions|plan|prune|run|schema|source|status|topics|trace|verify)\b)`)
	suggestedSQL = regexp.MustCompile(`(^|\n|[:;] |%s)(ALTER|BEGIN;|CALL|CREATE|DELETE FROM|DROP|GRANT|KILL|SELECT|SET|UPDATE) `)
)

// withoutSteps are the files whose commands are plain text: they name their own -c, or go into a generated file, a
// stored text or the message of a log line.
var withoutSteps = strings.Fields(`
	cmd/postrider/config.go cmd/postrider/config_table.go
	internal/config/template.go internal/adopt/infer/yaml.go internal/adopt/debezium/import_converters.go internal/adopt/debezium/import_outboxes.go
	internal/ops/stall/check.go internal/source/mysql/binlog/follow.go internal/text/advice/stored.go`)

// hiddenSteps returns the literals of a file with a command outside Run, or with SQL in the argument of Say.
func hiddenSteps(file *ast.File) (found []*ast.BasicLit) {
	ast.PreorderStack(file, nil, func(n ast.Node, stack []ast.Node) bool {
		if field, ok := n.(*ast.KeyValueExpr); ok { // Help is printed as it is.
			key, _ := field.Key.(*ast.Ident)
			return key == nil || key.Name != "Example" && key.Name != "Long"
		}
		literal, ok := n.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			return true
		}
		text, _ := strconv.Unquote(literal.Value)
		switch form := formOf(literal, stack); {
		case form != "Run" && form != "BoolVar" && suggestedCommand.MatchString(text), form == "Say" && suggestedSQL.MatchString(text):
			found = append(found, literal)
		}
		return true
	})
	return found
}

// formOf returns the nearest call that says what a literal in its arguments is.
func formOf(literal ast.Node, stack []ast.Node) string {
	for _, n := range slices.Backward(stack) {
		if call, ok := n.(*ast.CallExpr); ok && literal.Pos() > call.Lparen {
			if f, ok := call.Fun.(*ast.SelectorExpr); ok && slices.Contains([]string{"Say", "Run", "SQL", "BoolVar"}, f.Sel.Name) {
				return f.Sel.Name
			}
		}
	}
	return ""
}

// A command in prose would lack -c and --outbox, and so could be run against another outbox.
func TestRemedies_CommandsAndSQLAreStepsOfTheirOwn(t *testing.T) {
	t.Parallel()
	const relay = "../../../"
	files := token.NewFileSet()
	planted, err := parser.ParseFile(files, "", `package p; var a, b, c = Fix("see postrider status"), d.Say("or: GRANT " + x), d.Say("run ").Run("postrider run")`, 0)
	require.NoError(t, err)
	require.Len(t, hiddenSteps(planted), 2)

	require.NoError(t, filepath.WalkDir(relay, func(path string, _ fs.DirEntry, err error) error {
		name := strings.TrimPrefix(filepath.ToSlash(path), relay)
		if name == "bench" || name == "internal/tests" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || slices.Contains(withoutSteps, name) {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, literal := range hiddenSteps(file) {
			t.Errorf("%s: use Run or SQL of package diagnosis in %s", files.Position(literal.Pos()), literal.Value)
		}
		return nil
	}))
}
