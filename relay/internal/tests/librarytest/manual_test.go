package librarytest

import (
	"io/fs"
	"os"
	"path"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

func manualPages(t *testing.T) map[string]string { return readFiles(t, "docs/*.md", "docs/*/*.md") }

func TestDocs_ManualLinksOnlyToWhatAReleaseArchiveHolds(t *testing.T) {
	t.Parallel()
	for page, text := range manualPages(t) {
		for _, link := range linksIn(text) {
			assert.Regexp(t, `^(docs|deploy|examples|README|CHANGELOG)\b`, path.Join(path.Dir(page), link), page)
		}
	}
}

func TestDocs_IndexListsEveryPage(t *testing.T) {
	t.Parallel()
	pages := manualPages(t)
	listed := append(linksIn(pages["docs/README.md"]), "README.md")
	for page := range pages {
		assert.Contains(t, listed, strings.TrimPrefix(page, "docs/"))
	}
}

func TestDocs_OnlyTheUpgradePageNamesReleases(t *testing.T) {
	t.Parallel()
	releases := regexp.MustCompile(`(?m)^## ([\d.]+)`).FindAllStringSubmatch(readFiles(t, "CHANGELOG.md")["CHANGELOG.md"], -1)
	require.NotEmpty(t, releases)
	for page, text := range readFiles(t, "README*.md", "docs/*.md", "docs/*/*.md") {
		for _, release := range releases {
			named := regexp.MustCompile(`[^\d.]` + regexp.QuoteMeta(release[1]) + `\b`).MatchString(codeBlock.ReplaceAllString(text, ""))
			assert.Equal(t, page == "docs/migrate/upgrading.md", named, "whether %s names %s", page, release[1])
		}
	}
}

func TestDocs_EveryPublicPackageIsListedAndHasAnExample(t *testing.T) {
	t.Parallel()
	page := manualPages(t)["docs/reference/go.md"]
	root := os.DirFS(repository())
	for _, module := range []string{"outbox", "inbox", "schema", "payload", "relay"} {
		require.NoError(t, fs.WalkDir(root, module, func(dir string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.IsDir() {
				return err
			}
			if name := entry.Name(); name == "internal" || name == "testdata" || name == "cmd" || name == "bench" {
				return fs.SkipDir
			}
			if sources, _ := fs.Glob(root, dir+"/*.go"); len(sources) > 0 {
				assert.Contains(t, page, "| `"+dir+"` |")
				file := dir + "/example_test.go"
				assert.Contains(t, readFiles(t, file)[file], "\nfunc Example")
			}
			return nil
		}))
	}
}

func TestDocs_GoReferenceListsExactlyTheOptions(t *testing.T) {
	t.Parallel()
	page := manualPages(t)["docs/reference/go.md"]
	for heading, options := range map[string]reflect.Type{"Writer options": reflect.TypeFor[outbox.Options](), "Consumer options": reflect.TypeFor[consumer.Options]()} {
		var fields, listed []string
		for field := range options.Fields() {
			if field.IsExported() {
				fields = append(fields, "`"+field.Name+"`")
			}
		}
		section := regexp.MustCompile("(?s)# " + heading + "\n.*?\n#").FindString(page)
		for _, cell := range regexp.MustCompile("(?m)^\\| `[^|]+").FindAllString(section, -1) {
			listed = append(listed, codeSpan.FindAllString(cell, -1)...)
		}
		assert.ElementsMatch(t, fields, listed, heading)
	}
}
