package connect

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/relay/internal/text/jsontext"
)

const (
	// maxDepth is Jackson's limit on nesting.
	maxDepth = 1000
	// maxValues bounds memory. An object or array also gets a schema, so it counts as several values.
	maxValues       = 1_000_000
	containerValues = 4
)

var (
	errNotJSON    = errors.New("is not JSON that Jackson reads")
	errNotUnicode = errors.New("is not valid UTF-8, or has half of a surrogate pair")
	errManyValues = fmt.Errorf("has more than %d values, with each object or array counted as %d", maxValues, containerValues)
)

// node is parsed JSON: nil, a bool, an int64, a float64, a hugeInteger, a string, a []node or an object.
type node = any

type hugeInteger struct{}

type member struct {
	name  string
	value node
}

type object []member

// parse reads the first value of text and ignores the rest, as Jackson does.
func parse(text string) (node, error) {
	raw := []byte(text)
	if !json.Valid(raw) {
		if raw = raw[:jsonpath.End(raw)]; !json.Valid(raw) {
			return nil, errNotJSON
		}
	}
	if !jsontext.IsUnicode(raw) {
		return nil, errNotUnicode
	}
	p := parser{rest: text}
	n := p.value(1)
	return n, p.err
}

// parser reads valid JSON.
type parser struct {
	rest   string
	values int
	err    error
}

func (p *parser) peek() byte {
	for p.rest[0] <= ' ' || p.rest[0] == ',' || p.rest[0] == ':' {
		p.rest = p.rest[1:]
	}
	return p.rest[0]
}

func (p *parser) take(n int) (token string) {
	token, p.rest = p.rest[:n], p.rest[n:]
	return token
}

// more consumes the end of an array or object if that comes next.
func (p *parser) more() bool {
	if p.err != nil {
		return false
	}
	if c := p.peek(); c != ']' && c != '}' {
		return true
	}
	p.take(1)
	return false
}

func (p *parser) value(depth int) node {
	c := p.peek()
	if p.values++; c == '[' || c == '{' {
		if p.values += containerValues - 1; depth > maxDepth {
			p.err = errNotJSON
		}
	}
	if p.values > maxValues {
		p.err = errManyValues
	}
	switch c {
	case '"':
		return p.string()
	case '{':
		return p.object(depth)
	case '[':
		items := []node{}
		for p.take(1); p.more(); {
			items = append(items, p.value(depth+1))
		}
		return items
	case 't':
		p.take(len("true"))
		return true
	case 'f':
		p.take(len("false"))
		return false
	case 'n':
		p.take(len("null"))
		return nil
	}
	token := p.take(len(p.rest) - len(strings.TrimLeft(p.rest, "+-.0123456789eE")))
	if strings.ContainsAny(token, ".eE") {
		f, _ := strconv.ParseFloat(token, 64) // beyond the range it is infinite, as in Java
		return f
	}
	if n, err := strconv.ParseInt(token, 10, 64); err == nil {
		return n
	}
	return hugeInteger{}
}

// object keeps the first position and the last value of a repeated name.
func (p *parser) object(depth int) object {
	members, positions := make(object, 0, 4), map[string]int{}
	for p.take(1); p.more(); {
		m := member{name: p.string()}
		m.value = p.value(depth + 1)
		if i, repeated := positions[m.name]; repeated {
			members[i] = m
		} else {
			positions[m.name], members = len(members), append(members, m)
		}
	}
	return members
}

func (p *parser) string() string {
	end := 1 + strings.IndexByte(p.rest[1:], '"')
	if inner := p.rest[1:end]; strings.IndexByte(inner, '\\') < 0 && utf8.ValidString(inner) {
		p.take(end + 1)
		return inner
	}
	for end = 1; p.rest[end] != '"'; end++ {
		if p.rest[end] == '\\' {
			end++
		}
	}
	return string(jsonpath.Value(p.take(end + 1)).Text())
}
