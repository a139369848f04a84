package inbox

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"
)

// checkPath returns an error that continues "IDSource.Path: ...".
func checkPath(path string) error {
	if path == "" || path == "-" {
		return nil
	}
	for name := range strings.SplitSeq(path, ".") {
		if name == "" {
			return errors.New("has an empty name; separate names with single dots, as in meta.id")
		}
	}
	return nil
}

// textAt returns the text or the number that stands at a path of names separated by dots, "" when there
// is none. It reads no further than that, so it is no judgement on the rest of the value, and builds
// nothing of what it passes by. The error continues "eventId in the value ..." and shows nothing of it.
func textAt(value []byte, path string) (string, error) {
	i := space(value, 0)
	for name := range strings.SplitSeq(path, ".") {
		if i = member(value, i, name); i < 0 {
			return "", nil
		}
	}
	end := skipValue(value, i)
	if end < 0 {
		return "", errors.New("is unterminated")
	}
	raw := value[i:end]
	switch {
	case string(raw) == "null":
		return "", nil
	case raw[0] == '"':
		return unquote(raw)
	case (raw[0] == '-' || '0' <= raw[0] && raw[0] <= '9') && json.Valid(raw):
		return string(raw), nil
	}
	return "", errors.New("is neither a string nor a number")
}

// unquote refuses what would make one text of different ones.
func unquote(raw []byte) (string, error) {
	if !utf8.Valid(raw) {
		return "", errors.New("is not UTF-8 text")
	}
	if !bytes.ContainsRune(raw, '\\') {
		return string(raw[1 : len(raw)-1]), nil
	}
	var text string
	if err := json.Unmarshal(raw, &text); err != nil {
		return "", errors.New("has an invalid JSON escape sequence")
	}
	if strings.ContainsRune(text, utf8.RuneError) && !bytes.ContainsRune(raw, utf8.RuneError) {
		return "", errors.New("has an unpaired surrogate")
	}
	return text, nil
}

// member returns where the value of a name begins in the object at i, -1 when there is none.
func member(text []byte, i int, name string) int {
	if at(text, i) != '{' {
		return -1
	}
	i = space(text, i+1)
	for at(text, i) == '"' {
		end := skipString(text, i)
		if end < 0 {
			return -1
		}
		found := isName(text[i:end], name)
		if i = space(text, end); at(text, i) != ':' {
			return -1
		}
		i = space(text, i+1)
		if found {
			return i
		}
		if i = skipValue(text, i); i < 0 {
			return -1
		}
		if i = space(text, i); at(text, i) != ',' {
			return -1
		}
		i = space(text, i+1)
	}
	return -1
}

func isName(raw []byte, name string) bool {
	if !bytes.ContainsRune(raw, '\\') {
		return string(raw[1:len(raw)-1]) == name
	}
	var text string
	return json.Unmarshal(raw, &text) == nil && text == name
}

// skipValue returns the position after the value at i, -1 when it does not end or none begins there.
func skipValue(text []byte, i int) int {
	switch at(text, i) {
	case '"':
		return skipString(text, i)
	case '{', '[':
		return skipNested(text, i)
	}
	end := i
	for end < len(text) && !strings.ContainsRune(",:]}[{\" \t\r\n", rune(text[end])) {
		end++
	}
	if end == i {
		return -1
	}
	return end
}

// skipNested needs no stack, however deep a value is: what stands in brackets of the wrong kind is no JSON
// and no concern here.
func skipNested(text []byte, i int) int {
	depth := 0
	for i >= 0 && i < len(text) {
		switch text[i] {
		case '"':
			i = skipString(text, i)
			continue
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i + 1
			}
		}
		i++
	}
	return -1
}

func skipString(text []byte, i int) int {
	for i++; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return -1
}

func space(text []byte, i int) int {
	for i < len(text) && (text[i] == ' ' || text[i] == '\n' || text[i] == '\t' || text[i] == '\r') {
		i++
	}
	return i
}

// at returns the byte at i, 0 beyond the end.
func at(text []byte, i int) byte {
	if i < len(text) {
		return text[i]
	}
	return 0
}
