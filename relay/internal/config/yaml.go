package config

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Limits of a YAML text. The parser's time grows with the square of the nesting, so that is bounded
// before it sees the text.
const (
	maxYAML  = 256 << 10
	maxDepth = 20
	maxKeys  = 2000 // of one mapping, for the same reason
	maxPath  = 1024 // bytes of the keys that lead to a value; the parser copies them for each value
	// maxExpanded limits what aliases or variables add. Each value counts as its text plus nodeBytes.
	maxExpanded = 2 << 20
	nodeBytes   = 16
)

// reader turns YAML into nodes and collects what is wrong on the way.
type reader struct {
	source   string
	rank     int
	places   bool // whether the source has lines: false for variables and flags
	problems Problems
	anchors  map[string]*node
	expanded int // bytes that aliases have added
}

func (r *reader) at(line, column int) Origin {
	if !r.places {
		return Origin{Source: r.source, rank: r.rank}
	}
	return Origin{Source: r.source, Line: line, Column: max(1, column), rank: r.rank}
}

func (r *reader) origin(t *token.Token) Origin {
	if t == nil || t.Position == nil {
		return r.at(1, 1)
	}
	return r.at(t.Position.Line, t.Position.Column)
}

func (r *reader) add(where Origin, key, reason string, next diagnosis.Text) {
	r.problems = append(r.problems, ProblemAt(where, key, reason, next))
}

// read returns the text's value; a null node when it is empty or cannot be read.
func (r *reader) read(text []byte) *node {
	nothing := &node{origin: r.at(1, 1)}
	if len(text) > maxYAML {
		r.add(nothing.origin, "", fmt.Sprintf("is larger than %d KiB", maxYAML>>10), diagnosis.Say("is it the right file?"))
		return nothing
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	if !bytes.Contains(text, []byte("\n")) {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("```")) {
		r.add(nothing.origin, "", "starts with a Markdown code fence", diagnosis.Say("remove the ``` lines"))
		return nothing
	}
	if !r.plain(text) {
		return nothing
	}
	tokens := lexer.Tokenize(string(text))
	if !r.shallow(tokens) || !r.narrow(tokens) {
		return nothing
	}
	file, err := parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
	if err != nil {
		r.syntax(err)
		return nothing
	}
	var docs []*ast.DocumentNode
	for _, d := range file.Docs {
		if d.Body != nil {
			docs = append(docs, d)
		}
	}
	switch len(docs) {
	case 0:
		return nothing
	case 1:
		r.anchors = map[string]*node{}
		if n := r.convert(docs[0].Body, "", 0); r.expanded <= maxExpanded {
			return n
		}
		return nothing
	default:
		r.add(r.origin(docs[1].Body.GetToken()), "", "a second document begins here", diagnosis.Say("use one YAML document per file"))
		return nothing
	}
}

// plain refuses bytes that no configuration holds and parsers disagree on.
func (r *reader) plain(text []byte) bool {
	line, column := 1, 1
	for i := 0; i < len(text); {
		c, size := utf8.DecodeRune(text[i:])
		if c == utf8.RuneError && size == 1 {
			r.add(r.at(line, column), "", "is not UTF-8 text", diagnosis.Say("save the file as UTF-8"))
			return false
		}
		if (c < 0x20 && c != '\n' && c != '\t') || c == 0x7f {
			r.add(r.at(line, column), "", fmt.Sprintf("contains the control character U+%04X", c), diagnosis.Say(`write it as an escape in double quotes, e.g. "\x07"`))
			return false
		}
		i += size
		column++
		if c == '\n' {
			line, column = line+1, 1
		}
	}
	return true
}

// shallow refuses nesting that no configuration has.
func (r *reader) shallow(tokens token.Tokens) bool {
	flow, line, opened := 0, 0, 0
	for _, t := range tokens {
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			flow++
		case token.SequenceEndType, token.MappingEndType:
			flow = max(0, flow-1)
		case token.SequenceEntryType, token.MappingKeyType, token.AnchorType, token.TagType:
			if t.Position.Line != line {
				line, opened = t.Position.Line, 0
			}
			opened++
		}
		if flow > maxDepth || opened > maxDepth {
			r.add(r.origin(t), "", "is nested too deeply", nil)
			return false
		}
	}
	return true
}

// narrow refuses mappings with more or longer keys than any configuration has.
func (r *reader) narrow(tokens token.Tokens) bool {
	type mapping struct{ level, keys, path int }
	open, flow := []mapping{{}}, 0 // level is the column of the keys, or beyond any column inside brackets
	closeBelow := func(level int) {
		for open[len(open)-1].level > level {
			open = open[:len(open)-1]
		}
	}
	for _, t := range tokens {
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			flow++
		case token.SequenceEndType, token.MappingEndType:
			flow = max(0, flow-1)
			closeBelow(maxYAML + flow)
		case token.SequenceEntryType:
			closeBelow(max(1, t.Position.Column))
		case token.MappingValueType:
			key := t
			for key.Prev != nil && (key == t || key.Type == token.CommentType) {
				key = key.Prev
			}
			level := max(1, key.Position.Column)
			if flow > 0 {
				level = maxYAML + flow
			}
			if closeBelow(level); open[len(open)-1].level < level {
				open = append(open, mapping{level: level})
			}
			m := &open[len(open)-1]
			m.keys, m.path = m.keys+1, open[len(open)-2].path+len(key.Value)
			if m.keys > maxKeys || m.path > maxPath {
				r.add(r.origin(key), "", fmt.Sprintf("has a mapping of more than %d keys, or a path longer than %d bytes", maxKeys, maxPath), diagnosis.Say("is it the right file?"))
				return false
			}
		}
	}
	return true
}

// syntax reports the parser's error with its message alone: the excerpt of the text that it would
// print may hold secrets, and so may messages that quote.
func (r *reader) syntax(err error) {
	where, reason := r.at(1, 1), "is not valid YAML"
	var detail yaml.Error
	if errors.As(err, &detail) {
		where = r.origin(detail.GetToken())
		if m := detail.GetMessage(); m != "" && len(m) < 100 && !strings.ContainsAny(m, "\"`\n") {
			reason += ": " + m
		}
	}
	next := "quote a value that begins with a special character or contains \": \" or \" #\""
	if strings.Contains(reason, "\t") || strings.Contains(reason, "tab character") {
		reason, next = "is not valid YAML: unexpected tab", "indent with spaces"
	}
	r.add(where, "", reason, diagnosis.Say(next))
}

// convert turns a parsed value into a node. path is for problems.
func (r *reader) convert(n ast.Node, path string, depth int) *node {
	if n == nil {
		return &node{origin: r.at(1, 1)}
	}
	out := &node{origin: r.origin(n.GetToken())}
	if depth > maxDepth {
		r.add(out.origin, path, "is nested too deeply", nil)
		return out
	}
	switch n := n.(type) {
	case *ast.NullNode:
	case *ast.StringNode:
		out.kind, out.text = kindScalar, n.Value
	case *ast.LiteralNode:
		out.kind, out.text = kindScalar, withoutLineEnd(n.Value.Value)
	case *ast.SequenceNode:
		out.kind = kindList
		for i, item := range n.Values {
			out.items = append(out.items, r.convert(item, fmt.Sprintf("%s[%d]", path, i), depth+1))
		}
	case *ast.MappingNode:
		out.kind = kindMapping
		if !n.IsFlowStyle && len(n.Values) > 0 {
			out.origin = r.origin(n.Values[0].Key.GetToken()) // not the first colon, which is the node's token
		}
		r.mapping(out, n.Values, path, depth)
	case *ast.MappingValueNode:
		out.kind, out.origin = kindMapping, r.origin(n.Key.GetToken())
		r.mapping(out, []*ast.MappingValueNode{n}, path, depth)
	case *ast.AnchorNode:
		value := r.convert(n.Value, path, depth+1)
		r.anchors[tokenText(n.Name)] = value
		return value
	case *ast.AliasNode:
		return r.alias(tokenText(n.Value), out, path)
	case *ast.TagNode:
		r.add(out.origin, path, "has a YAML tag", diagnosis.Say("use the plain value"))
	case ast.ScalarNode: // numbers and booleans: their text decides, in the type of the key
		out.kind, out.text = kindScalar, n.GetToken().Value
	default:
		r.add(out.origin, path, "uses unsupported YAML syntax", diagnosis.Say("use a plain value, list or mapping"))
	}
	return out
}

// alias returns the anchor's node, or the null node at. The node is shared, but the decoder visits it for each alias.
func (r *reader) alias(name string, at *node, path string) *node {
	known := r.anchors[name]
	switch {
	case known == nil:
		r.add(at.origin, path, "refers to an anchor that is not defined above", diagnosis.Say("if it is a pattern that begins with *, put it in quotes"))
	case r.expanded <= maxExpanded:
		if r.expanded += known.size(); r.expanded <= maxExpanded {
			return known
		}
		r.add(at.origin, "", fmt.Sprintf("is larger than %d MiB once its aliases are expanded", maxExpanded>>20), nil)
	}
	return at
}

// mapping fills out with the fields, reports keys that stand twice, and merges "<<".
func (r *reader) mapping(out *node, values []*ast.MappingValueNode, path string, depth int) {
	var merged []*node
	seen := map[string]bool{}
	for _, v := range values {
		where := r.origin(v.Key.GetToken())
		if v.Key.IsMergeKey() {
			merged = append(merged, r.merged(v.Value, path, depth)...)
			continue
		}
		name, ok := v.Key.(ast.ScalarNode)
		if !ok {
			r.add(where, path, "has a key that is not a plain name", nil)
			continue
		}
		key := tokenText(name)
		if seen[key] {
			r.add(where, join(path, showKey(key)), "duplicate key", diagnosis.Say("keep one"))
			continue
		}
		seen[key] = true
		value := r.convert(v.Value, join(path, showKey(key)), depth+1)
		if value.kind == kindNull {
			value.origin = where
		}
		out.fields = append(out.fields, field{key: key, origin: where, value: value})
	}
	for _, m := range merged {
		for _, f := range m.fields {
			if !seen[f.key] {
				out.fields, seen[f.key] = append(out.fields, f), true
			}
		}
	}
}

// merged returns the mappings that "<<" names, one or a list of them.
func (r *reader) merged(value ast.Node, path string, depth int) []*node {
	n := r.convert(value, path, depth+1)
	from := []*node{n}
	if n.kind == kindList {
		from = n.items
	}
	for _, m := range from {
		if m.kind != kindMapping {
			r.add(n.origin, path, "merges something that is not a mapping", nil)
			return nil
		}
	}
	return from
}

func tokenText(n ast.Node) string {
	if n == nil || n.GetToken() == nil {
		return ""
	}
	return n.GetToken().Value
}

func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// showKey returns a key for a problem: names as they are, anything else, which may be a value in the
// wrong place and so a secret, as "?".
func showKey(key string) string {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"
	if key == "" || len(key) > 64 || strings.Trim(key, letters) != "" {
		return "?"
	}
	return key
}
