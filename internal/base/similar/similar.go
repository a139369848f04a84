// Package similar recognizes two spellings of one name.
package similar

import (
	"regexp"
	"slices"
	"unicode"
	"unicode/utf8"
)

// Among shorter names, one letter is the usual difference between two words.
const minLetters = 5

// Name is a name in lowercase, without separators.
type Name []rune

// Fold returns the Name of text.
func Fold(text string) Name { return Append(nil, []byte(text)) }

// Append appends the Name of text to n.
func Append(n Name, text []byte) Name {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case 'a' <= c|0x20 && c|0x20 <= 'z', '0' <= c && c <= '9':
			n = append(n, rune(c|0x20)) // Digits have this bit already.
		case c >= utf8.RuneSelf:
			r, size := utf8.DecodeRune(text[i:])
			if i += size - 1; unicode.In(r, unicode.Letter, unicode.Number, unicode.Mark) {
				n = append(n, unicode.ToLower(r))
			}
		}
	}
	return n
}

// Resembles reports whether the names are equal, or one typing error apart if either has five letters or more.
func (n Name) Resembles(other Name) bool {
	return len(n) > 0 && slices.Equal(n, other) || n.OneApart(other) && max(n.letters(), other.letters()) >= minLetters
}

// OneApart reports whether at most one character is added, left out, changed, or swapped with its neighbor.
func (n Name) OneApart(other Name) bool {
	if len(n) < len(other) {
		n, other = other, n
	}
	if len(n)-len(other) > 1 {
		return false
	}
	for len(other) > 0 && n[0] == other[0] {
		n, other = n[1:], other[1:]
	}
	switch {
	case len(other) == 0:
		return true
	case len(n) > len(other):
		return slices.Equal(n[1:], other)
	case len(n) > 1 && n[0] == other[1] && n[1] == other[0]:
		return slices.Equal(n[2:], other[2:])
	}
	return slices.Equal(n[1:], other[1:])
}

func (n Name) letters() (count int) {
	for _, r := range n {
		if !unicode.IsDigit(r) {
			count++
		}
	}
	return count
}

var version = regexp.MustCompile(`\d+((alpha|beta|rc)\d*)?$`)

// Type is an event type, followed by what remains of it without a version suffix.
type Type []Name

// FoldType returns the Type of text.
func FoldType(text string) Type {
	t := Type{Fold(text)}
	name := string(t[0])
	at := version.FindStringIndex(name)
	if at == nil {
		return t
	}
	// The type's own name may end like a prefix of the number, as in PaidInDev2, so every reading counts.
	for _, prefix := range []string{"", "v", "ver", "version", "rev"} {
		if end := at[0] - len(prefix); end > 0 && name[end:at[0]] == prefix {
			t = append(t, Name(name[:end]))
		}
	}
	return t
}

// Resembles is [Name.Resembles], whatever the versions.
func (t Type) Resembles(other Type) bool {
	return slices.ContainsFunc(t, func(n Name) bool { return slices.ContainsFunc(other, n.Resembles) })
}
