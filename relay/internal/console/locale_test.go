package console

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// sourceFiles returns the contents of the package's non-test files that match pattern.
func sourceFiles(t *testing.T, pattern string) map[string]string {
	t.Helper()
	files := map[string]string{}
	names, _ := filepath.Glob(pattern)
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "_test.go") {
			files[name] = string(data)
		}
	}
	if len(files) == 0 {
		t.Fatalf("no files match %s", pattern)
	}
	return files
}

var formatVerb = regexp.MustCompile(`%[.\d]*(?:\[(\d)\])?([a-z])`)

// placeholders lists the argument and verb of each placeholder, ignoring their order in the sentence.
func placeholders(format string) []string {
	var found []string
	arg := 0
	for _, m := range formatVerb.FindAllStringSubmatch(format, -1) {
		if arg++; m[1] != "" {
			arg, _ = strconv.Atoi(m[1])
		}
		found = append(found, fmt.Sprint(arg, m[2]))
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func TestEveryMessageIsTranslated(t *testing.T) {
	t.Parallel()
	definedIn := map[string]string{}
	for name, text := range sourceFiles(t, "messages/*.json") {
		var file map[string][2]string
		if err := json.Unmarshal([]byte(text), &file); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for key, m := range file {
			switch plural, singular := strings.CutSuffix(key, ".one"); {
			case definedIn[key] != "":
				t.Errorf("%s is defined in %s and %s", key, name, definedIn[key])
			case m[english] == "" || m[chinese] == "":
				t.Errorf("%s lacks a translation", key)
			case !slices.Equal(placeholders(m[english]), placeholders(m[chinese])):
				t.Errorf("%s: placeholders differ in %q", key, m)
			case singular && !slices.Equal(placeholders(m[english]), placeholders(file[plural][english])):
				t.Errorf("%s: placeholders differ from those of %s", key, plural)
			}
			definedIn[key] = name
		}
	}
}

func TestEveryMessageInUseIsDefined(t *testing.T) {
	t.Parallel()
	for pattern, use := range map[string]*regexp.Regexp{
		"templates/*.html": regexp.MustCompile(`[{( ]t "([^"]+)"`),
		"*.go":             regexp.MustCompile(`(?:translate\(|problem\([\w.]+, )"([^"]+)"[,)]`),
	} {
		for name, text := range sourceFiles(t, pattern) {
			for _, m := range use.FindAllStringSubmatch(text, -1) {
				if _, ok := messages()[m[1]]; !ok {
					t.Errorf("%s: no message %q", name, m[1])
				}
			}
		}
	}
}

func TestLanguageFollowsAcceptLanguage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for header, want := range map[string]string{
		"": "Not found", "*": "Not found", "de": "Not found", ";;q=x": "Not found", "en-GB,zh;q=0.8": "Not found", "zh;q=0": "Not found",
		"zh-CN,zh;q=0.9,en;q=0.8": "未找到", "ZH-tw": "未找到", "de,en;q=0.1,zh-Hans;q=0.5": "未找到",
	} {
		f.header.Set("Accept-Language", header)
		f.get("/missing").want(404, want)
		f.get("/api/v1/missing").want(404, "Nothing was found")
	}
}
