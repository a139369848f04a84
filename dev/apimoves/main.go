// Command apimoves checks the part of an API that apidiff cannot: types that have moved to another package.
//
//	apidiff -m -incompatible OLD NEW | apimoves [-stop-at-accessors] OLD NEW
//
// OLD and NEW are files written by apidiff -m -w. apidiff identifies a type of another package by its path, so it
// rejects every move, and never looks at the members of an internal type. This command replaces those findings with
// its own and copies the others. An exported type may become an alias, and a type that programs cannot name may be
// moved or renamed, as long as each keeps its fields and methods.
//
// A few exported functions exist only so that the relay can reach its own internals. What 0.5.0 has behind these
// accessors stays, but later additions are not API. So if OLD is a later release, pass -stop-at-accessors: an internal
// type's members are then compared only if something else leads to it.
package main

import (
	"archive/zip"
	"flag"
	"fmt"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"strings"

	"golang.org/x/tools/go/gcexportdata"
)

func main() {
	log.SetFlags(0)
	stop := flag.Bool("stop-at-accessors", false, "ignore the members of types that only the relay's accessors lead to")
	if flag.Parse(); flag.NArg() != 2 {
		log.Fatal("usage: apimoves [-stop-at-accessors] OLD NEW")
	}
	before, err := load(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	after, err := load(flag.Arg(1))
	if err != nil {
		log.Fatal(err)
	}
	findings, err := io.ReadAll(os.Stdin)
	if err != nil {
		log.Fatal(err)
	}
	for _, line := range review(before, after, string(findings), *stop) {
		fmt.Println(line)
	}
}

// api holds the importable packages of a module by path.
type api map[string]*types.Package

func load(file string) (api, error) {
	archive, err := zip.OpenReader(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = archive.Close() }()
	packages := api{}
	for _, entry := range archive.File {
		path, ok := strings.CutSuffix(entry.Name, ".x")
		if !ok || isInternal(path) {
			continue
		}
		data, err := entry.Open()
		if err != nil {
			return nil, err
		}
		if packages[path], err = gcexportdata.Read(data, token.NewFileSet(), map[string]*types.Package{}, path); err != nil {
			return nil, fmt.Errorf("read %s in %s: %w", path, file, err)
		}
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("%s describes no package", file)
	}
	return packages, nil
}

func isInternal(path string) bool { return strings.Contains("/"+path+"/", "/internal/") }
