// Package jsonpath selects one value of a JSON document without decoding it, so that the value keeps its bytes.
package jsonpath

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxSteps limits the length of a path.
const MaxSteps = 32

// Step selects an object's member or, if IsIndex is set, an array's element.
type Step struct {
	Name    string
	Index   int
	IsIndex bool
	Any     bool // every member or element; set only by ParsePattern
}

// Path is a sequence of steps from the root. The empty path selects the whole document.
type Path []Step

// Parse reads a path such as $.a.b-c[0]["d.e"]. The forms ['d.e'] and ."d.e" are accepted too.
func Parse(text string) (Path, error) { return parse(text, cutStep) }

// ParsePattern is Parse with the wildcards .* and [*]. Find does not expand them.
func ParsePattern(text string) (Path, error) {
	return parse(text, func(text string) (Step, string, bool) {
		for _, wildcard := range []string{".*", "[*]"} {
			if rest, ok := strings.CutPrefix(text, wildcard); ok {
				return Step{Any: true}, rest, true
			}
		}
		return cutStep(text)
	})
}

type stepReader func(text string) (step Step, rest string, ok bool)

func parse(text string, next stepReader) (Path, error) {
	path, rest, err := cut(text, next)
	if err == nil && rest != "" {
		return nil, errors.New(`unexpected text after the JSON path; write a name with spaces or punctuation as ["name"]`)
	}
	return path, err
}

// Cut reads the path at the start of text and returns what follows it.
func Cut(text string) (path Path, rest string, err error) { return cut(text, cutStep) }

func cut(text string, next stepReader) (path Path, rest string, err error) {
	rest, ok := strings.CutPrefix(text, "$")
	if !ok || !utf8.ValidString(text) {
		return nil, "", errors.New("a JSON path is UTF-8 text that starts with $")
	}
	for rest != "" && (rest[0] == '.' || rest[0] == '[') {
		if len(path) == MaxSteps {
			return nil, "", fmt.Errorf("a JSON path can have at most %d steps", MaxSteps)
		}
		var step Step
		if step, rest, ok = next(rest); !ok {
			return nil, "", fmt.Errorf(`step %d of the JSON path is not .name, ["name"] or [index]`, len(path)+1)
		}
		path = append(path, step)
	}
	return path, rest, nil
}

func cutStep(text string) (step Step, rest string, ok bool) {
	bracket, rest := text[0] == '[', text[1:]
	if bracket {
		rest = strings.TrimLeft(rest, " ")
	}
	switch {
	case strings.HasPrefix(rest, `"`):
		n := stringEnd([]byte(rest))
		ok, rest = json.Unmarshal([]byte(rest[:n]), &step.Name) == nil, rest[n:]
	case strings.HasPrefix(rest, "'"):
		step.Name, rest, ok = strings.Cut(rest[1:], "'")
	default:
		after := strings.TrimLeftFunc(rest, plain)
		step.Name, rest = rest[:len(rest)-len(after)], after
		ok = step.Name != ""
		if bracket {
			index, err := strconv.ParseUint(step.Name, 10, 31)
			step, ok = Step{Index: int(index), IsIndex: true}, err == nil
		}
	}
	if ok && bracket {
		rest, ok = strings.CutPrefix(strings.TrimLeft(rest, " "), "]")
	}
	return step, rest, ok
}

// plain reports whether r may appear in a name without quotes.
func plain(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r) || strings.ContainsRune("_-$@", r)
}

// String returns the path in a form that Parse reads.
func (p Path) String() string {
	text := "$"
	for _, s := range p {
		switch {
		case s.Any:
			text += "[*]"
		case s.IsIndex:
			text += "[" + strconv.Itoa(s.Index) + "]"
		case s.Name != "" && strings.TrimLeftFunc(s.Name, plain) == "":
			text += "." + s.Name
		default:
			name, _ := json.Marshal(s.Name) // a string always encodes
			text += "[" + string(name) + "]"
		}
	}
	return text
}
