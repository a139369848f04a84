package mapping

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

const maxCalls = 8 // nested in one source

// The operations of a source. Those in functions are written as calls.
const (
	opColumn      = ""
	opConstant    = "="
	opJoin        = ","
	opCoalesce    = "coalesce"
	opLastSegment = "last_segment"
	opText        = "text"
	opBase64      = "base64"
	opJSONObject  = "json_object"
	opMicros      = "micros"
)

var functions = []string{opCoalesce, opLastSegment, opText, opBase64, opJSONObject, opMicros}

// source says where a record field comes from.
type source struct {
	op    string
	text  string // the constant, or the column specification
	path  jsonpath.Path
	args  []*source
	input int // index into Mapping.Inputs; -1 for an optional column that the table lacks
}

func (s *source) plain() bool { return s.op == opColumn && s.path == nil }

func parseSource(text string) (*source, error) {
	if constant, ok := strings.CutPrefix(text, opConstant); ok {
		return &source{op: opConstant, text: strings.TrimSpace(constant)}, nil
	}
	args, rest, err := cutSources(text, 0)
	switch {
	case err != nil:
		return nil, err
	case rest != "":
		return nil, errors.New(`has unexpected text at the end; write a JSON name with spaces or punctuation as ["name"]`)
	case len(args) == 1:
		return args[0], nil
	}
	return &source{op: opJoin, args: args}, nil
}

func cutSources(text string, depth int) (list []*source, rest string, err error) {
	for more := true; more; {
		var s *source
		if s, text, err = cutSource(strings.TrimSpace(text), depth); err != nil {
			return nil, "", err
		}
		list = append(list, s)
		text, more = strings.CutPrefix(strings.TrimSpace(text), ",")
	}
	return list, text, nil
}

func cutSource(text string, depth int) (s *source, rest string, err error) {
	name, rest, call := strings.Cut(text, "(")
	if name = strings.ToLower(strings.TrimSpace(name)); call && slices.Contains(functions, name) {
		return cutCall(name, rest, depth+1)
	}
	end := len(text)
	for _, stop := range []string{",", "$.", "$[", ")"} {
		if i := strings.Index(text[:end], stop); i >= 0 && (stop != ")" || depth > 0) {
			end = i
		}
	}
	s, rest = &source{text: strings.TrimSpace(text[:end])}, text[end:]
	if constant, ok := strings.CutPrefix(s.text, opConstant); ok {
		return &source{op: opConstant, text: strings.TrimSpace(constant)}, rest, nil
	}
	if strings.HasPrefix(rest, "$") {
		if s.text == "" {
			return nil, "", errors.New("has a JSON path without a column; write it as in payload$.orderId")
		}
		if s.path, rest, err = jsonpath.Cut(rest); err != nil {
			return nil, "", err
		}
	}
	return s, rest, checkColumn(s.text)
}

func cutCall(name, text string, depth int) (*source, string, error) {
	if depth > maxCalls {
		return nil, "", fmt.Errorf("nests more than %d functions", maxCalls)
	}
	args, rest, err := cutSources(text, depth)
	rest, closed := strings.CutPrefix(rest, ")")
	switch {
	case err != nil:
		return nil, "", err
	case !closed:
		return nil, "", fmt.Errorf("lacks the closing parenthesis of %s", name)
	case name == opJSONObject && len(args) != 2:
		return nil, "", fmt.Errorf("%s takes two arguments: an array of names and one of values", name)
	case len(args) > 1 && name != opCoalesce && name != opJSONObject:
		return nil, "", fmt.Errorf("%s takes one argument", name)
	}
	return &source{op: name, args: args}, rest, nil
}

// checkColumn validates a column specification: "name", "first|second" or "name?".
func checkColumn(spec string) error {
	if strings.Contains(spec, "->") {
		return errors.New("uses an SQL operator; write a JSON path as in payload$.orderId")
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(spec, "?"), "|") {
		if name == "" || strings.ContainsAny(name, "\x00\n\r?") {
			return errors.New(`is not a column name; use a name, "first|second", or "name?" for a column that may be missing`)
		}
	}
	return nil
}

// eachColumn visits the sources in s that read a column.
func (s *source) eachColumn(visit func(*source)) {
	if s.op == opColumn {
		visit(s)
	}
	for _, arg := range s.args {
		arg.eachColumn(visit)
	}
}
