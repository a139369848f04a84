// Package jsontext inspects JSON without decoding it, so that numbers stay exact and memory stays small.
package jsontext

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// IsUnicode reports whether JSON is UTF-8 and escapes no half of a surrogate pair. Decoders replace anything else
// with U+FFFD.
func IsUnicode(document []byte) bool {
	for rest := document; ; {
		i := bytes.IndexByte(rest, '\\')
		if i < 0 || i == len(rest)-1 {
			return utf8.Valid(document)
		}
		switch r := escapedRune(rest[i:]); {
		case !utf16.IsSurrogate(r):
			rest = rest[i+2:]
		case utf16.DecodeRune(r, escapedRune(rest[i+escapeSize:])) != utf8.RuneError:
			rest = rest[i+2*escapeSize:]
		default:
			return false
		}
	}
}

const escapeSize = len(`\u0000`)

// escapedRune returns 0 unless the text starts with a \u escape.
func escapedRune(text []byte) rune {
	if len(text) < escapeSize || text[0] != '\\' || text[1] != 'u' {
		return 0
	}
	r, _ := strconv.ParseUint(string(text[2:escapeSize]), 16, 16)
	return rune(r)
}

// An encrypted field as package protect writes it, and as a JSON column may respell it. The unescaped quotes keep
// the pattern from matching inside a string.
const encryptedPattern = `\{\s*"\$encrypted"\s*:\s*("[\w+/\\=]*[\w+/=]")\s*\}`

var (
	anyEncrypted   = regexp.MustCompile(encryptedPattern)
	wholeEncrypted = regexp.MustCompile("^" + encryptedPattern + "$")
)

// Encrypted returns the compact text of an encrypted field, or nil for any other value. That text stands for the
// field where a schema wants a string.
func Encrypted(v jsonpath.Value) []byte {
	match := wholeEncrypted.FindSubmatch(v)
	if match == nil {
		return nil
	}
	return fmt.Appendf(nil, `{"$encrypted":"%s"}`, jsonpath.Value(match[1]).Text())
}

// QuoteEncrypted replaces each encrypted field of a document with a string that holds its text.
func QuoteEncrypted(document []byte) []byte {
	if !bytes.Contains(document, []byte(`"$encrypted"`)) {
		return document
	}
	return anyEncrypted.ReplaceAllFunc(document, func(field []byte) []byte {
		quoted, _ := json.Marshal(string(Encrypted(field))) // A string always encodes.
		return quoted
	})
}
