package decode

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

const (
	stillEncrypted = "it is encrypted; set Options.Decrypt"
	noNumber       = "it is absent or null, so a number would become 0; correct its name, or make it a pointer or omitzero if it is optional"
)

// inspection looks for what encoding/json has silently left out of valid JSON.
type inspection struct {
	encrypted bool // The payload has the marker somewhere.
	framed    bool // A string can be an encrypted field too.
	lenient   bool // Only encrypted fields are looked for.
	nested    bool // The value is inside a struct.

	taken map[string]bool // These encrypted fields go to a type that deals with them.
}

// check reads the first value of text in one pass, because it runs for every event, and returns what follows it.
func (in inspection) check(s *shape, text []byte, depth int) (rest []byte, m *misfit) {
	in.lenient = in.lenient || s.isCustom
	switch {
	case s.isCustom && !s.isStruct && s.items.shape == nil && in.isEncrypted(text): // Such a type takes an object only on purpose.
		in.taken[string(text[:jsonpath.End(text)])] = true
	case s.isRaw || in.lenient && (s.isOpen || !in.encrypted) || depth > jsonpath.MaxDepth:
	case s.isOpen && text[0] <= '9' && text[0] != '"' && losesDigits(text[:jsonpath.End(text)]):
		return nil, &misfit{reason: "an integer is too large for the float64 that an any holds; take an int64, a json.Number or a json.RawMessage"}
	case !s.isOpen && in.isEncrypted(text):
		return nil, &misfit{reason: stillEncrypted}
	case s.isStruct && text[0] == '{':
		return in.checkObject(s, text, depth)
	case s.items.shape != nil && (text[0] == '{' || text[0] == '['):
		for rest = jsonpath.SkipSeparators(text[1:]); rest[0] != '}' && rest[0] != ']'; rest = jsonpath.SkipSeparators(rest) {
			if text[0] == '{' {
				_, rest = cutName(rest)
			}
			if s.items.isNeeded && rest[0] == 'n' && !in.lenient {
				return nil, &misfit{reason: "an item is null, and would become 0; make the items pointers"}
			}
			if rest, m = in.check(s.items.shape, rest, depth+1); m != nil {
				return nil, m
			}
		}
		return rest[1:], nil
	}
	return skipValue(text), nil
}

func (in inspection) checkObject(s *shape, text []byte, depth int) (rest []byte, m *misfit) {
	filled, unread, next, hasMembers := make([]int, 0, 16), make([][]byte, 0, 8), 0, false
	isTop := !in.nested
	in.nested = true
	for rest = jsonpath.SkipSeparators(text[1:]); rest[0] != '}'; rest = jsonpath.SkipSeparators(rest) {
		var name []byte
		name, rest = cutName(rest)
		hasMembers = true
		i := s.field(name, next)
		if i < 0 {
			if rest[0] != 'n' {
				unread = append(unread, name)
			}
			rest = skipValue(rest)
			continue
		}
		f := &s.fields[i]
		if filled, next = append(filled, i), i+1; f.isOpen && in.isEncrypted(rest) {
			return nil, &misfit{[]string{f.name}, stillEncrypted}
		} else if f.isNeeded && rest[0] == 'n' && !in.lenient {
			return nil, &misfit{[]string{f.name}, noNumber}
		}
		if !in.encrypted && !f.isOpen && rest[0] != '{' && rest[0] != '[' {
			rest = skipValue(rest)
		} else if rest, m = in.check(f.shape, rest, depth+1); m != nil {
			m.path = slices.Insert(m.path, 0, f.name)
			return nil, m
		}
	}
	if in.lenient {
		return rest[1:], nil
	}
	if m = s.findMisspelled(filled, unread); m == nil && hasMembers && len(filled) == 0 && s.requires && (isTop || len(s.fields) == 0) {
		m = &misfit{reason: "the object has none of the fields of " + s.name + "; correct their names, or make them pointers if all may be absent"}
	}
	for i := 0; i < len(s.fields) && m == nil; i++ {
		if s.fields[i].isNeeded && (i >= len(filled) || filled[i] != i) && !slices.Contains(filled, i) {
			m = &misfit{[]string{s.fields[i].name}, noNumber}
		}
	}
	return rest[1:], m
}

// losesDigits holds for an integer that is no float64, and is not how one is written either.
func losesDigits(number []byte) bool {
	if len(number) < 16 || bytes.ContainsAny(number, ".eE") {
		return false
	}
	f, _ := strconv.ParseFloat(string(number), 64)
	return strconv.FormatFloat(f, 'f', 0, 64) != string(number) && strconv.FormatFloat(f, 'f', -1, 64) != string(number)
}

// spoil puts in the place of each other encrypted field what fits no string, number, struct or map.
func (in inspection) spoil(text []byte) (spoiled []byte) {
	for len(text) > 0 {
		rest, isField := text[1:], text[0] == '{' && in.isEncrypted(text)
		if isField || text[0] == '"' {
			rest = skipValue(text)
		}
		if part := text[:len(text)-len(rest)]; isField && !in.taken[string(part)] {
			spoiled = append(spoiled, "[[]]"...)
		} else {
			spoiled = append(spoiled, part...)
		}
		text = rest
	}
	return spoiled
}

func (s *shape) findMisspelled(filled []int, unread [][]byte) *misfit {
	for i := 0; i < len(s.fields) && len(unread) > 0; i++ {
		for k := 0; k < len(unread) && !slices.Contains(filled, i); k++ {
			if name, member := s.fields[i].name, string(unread[k]); isOtherSpelling(name, member) {
				return &misfit{[]string{name}, fmt.Sprintf("the payload spells it %.64q; use that name in its json tag", strings.Clone(member))}
			}
		}
	}
	return nil
}

func (in inspection) isEncrypted(text []byte) bool {
	return in.encrypted && (text[0] == '{' && bytes.HasPrefix(jsonpath.SkipSeparators(text[1:]), []byte(`"$encrypted"`)) ||
		in.framed && bytes.HasPrefix(text, []byte(`"{\"$encrypted\":\"`)))
}

func skipValue(text []byte) []byte {
	if text[0] == '"' {
		if end := 1 + bytes.IndexByte(text[1:], '"'); text[end-1] != '\\' {
			return text[end+1:]
		}
	}
	return text[jsonpath.End(text):]
}

// cutName splits off a member's name, up to its value.
func cutName(text []byte) (name, rest []byte) {
	rest = skipValue(text)
	if name = text[1 : len(text)-len(rest)-1]; slices.Contains(name, '\\') {
		name = jsonpath.Value(text[:len(name)+2]).Text()
	}
	return name, jsonpath.SkipSeparators(rest)
}

var separators = strings.NewReplacer("_", "", "-", "", ".", "", " ", "")

// isOtherSpelling ignores case and inner separators. A leading one, as in _id, makes another name.
func isOtherSpelling(a, b string) bool {
	const lower = 0x20
	return a != "" && b != "" && a[0]|lower == b[0]|lower && a[len(a)-1]|lower == b[len(b)-1]|lower &&
		strings.EqualFold(separators.Replace(a), separators.Replace(b))
}
