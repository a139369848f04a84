package librarytest

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^```.*?^```")
	codeSpan    = regexp.MustCompile("`[^`\n]*`")
	linkTarget  = regexp.MustCompile(`\]\(([^):\s]+)\)`) // without a colon, so not a URL
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

// repository is the root of the checkout.
func repository() string {
	root, _ := filepath.Abs("../../../..")
	return root
}

// resolves reports whether a link on page leads to a file and, if it has an anchor, to a heading as GitHub names it.
func resolves(root fs.FS, page, link string) bool {
	file, anchor, _ := strings.Cut(link, "#")
	if file != "" {
		page = path.Join(path.Dir(page), file)
	}
	if anchor == "" {
		_, err := fs.Stat(root, page)
		return err == nil
	}
	text, err := fs.ReadFile(root, page)
	if err != nil {
		return false
	}
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1) {
		if anchor == strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") {
			return true
		}
	}
	return false
}

func linksIn(page string) (links []string) {
	prose := codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(page, ""), "")
	for _, m := range linkTarget.FindAllStringSubmatch(prose, -1) {
		links = append(links, m[1])
	}
	return links
}

func brokenLinks(t *testing.T, root fs.FS) (broken []string) {
	t.Helper()
	var pages []string
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "examples/*/*.md", "relay/*.md", "relay/internal/*/*.md", "relay/internal/*/*/*.md", "payload/*.md", "inbox/*.md", "inbox/*/*.md", "relay/*/*.md"} {
		matches, err := fs.Glob(root, pattern)
		require.NoError(t, err)
		pages = append(pages, matches...)
	}
	require.NotEmpty(t, pages)
	for _, page := range pages {
		text, err := fs.ReadFile(root, page)
		require.NoError(t, err)
		for _, link := range linksIn(string(text)) {
			if !resolves(root, page, link) {
				broken = append(broken, page+": "+link)
			}
		}
	}
	return broken
}

func TestDocs_LinksResolve(t *testing.T) {
	t.Parallel()
	require.Empty(t, brokenLinks(t, os.DirFS(repository())))
}

// manualPage matches a page that a message, comment or deployment file names by its path from the repository's root.
var manualPage = regexp.MustCompile(`\bdocs/[\w/.-]+\.md(#[\w-]+)?`)

func TestDocs_PagesThatTheProductNamesExist(t *testing.T) {
	t.Parallel()
	root, named := os.DirFS(repository()), 0
	require.NoError(t, fs.WalkDir(root, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && file != "." && (entry.Name()[0] == '.' || entry.Name() == "dist" || entry.Name() == "target"):
			return fs.SkipDir
		case !entry.Type().IsRegular() || strings.HasSuffix(file, "_test.go") || path.Ext(file) == ".md":
			return nil
		}
		if info, err := entry.Info(); err != nil || info.Size() > 1<<20 { // a binary that was built in the checkout
			return err
		}
		text, err := fs.ReadFile(root, file)
		for _, link := range manualPage.FindAllString(string(text), -1) {
			named++
			assert.True(t, resolves(root, "README.md", link), "%s names %s", file, link)
		}
		return err
	}))
	require.Positive(t, named)
}

func TestDocs_BrokenLinksAreFound(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"a.md: gone.md", "a.md: docs/b.md#comment"}, brokenLinks(t, fstest.MapFS{
		"a.md":      {Data: []byte("[x](gone.md) [x](docs/b.md#comment) [x](docs/b.md#one-name) `f[T](v)`")},
		"docs/b.md": {Data: []byte("## One, `name`\n```\n# comment\n```\n[x](../a.md) [x](#one-name)")},
	}))
}
