package binlog

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// appendJSON respells the library's compact JSON as MySQL prints it. The text does not show whether a value was
// a string or a typed scalar. Where that matters, the row images settle it.
func appendJSON(out []byte, text string, images []byte) []byte {
	out = slices.Grow(out, len(text)+len(text)/8)
	for len(text) > 0 {
		n := 1
		switch c := text[0]; c {
		case '"':
			for ; n < len(text) && text[n] != '"'; n++ {
				if text[n] == '\\' {
					n++
				}
			}
			if n >= len(text) {
				return append(out, text...)
			}
			out = append(appendString(append(out, '"'), text[1:n], images), '"')
			n++
		case ',', ':':
			out = append(out, c, ' ')
		default:
			out = append(out, c)
		}
		text = text[n:]
	}
	return out
}

func appendString(out []byte, s string, images []byte) []byte {
	switch {
	case s == "00:00:00" || s == "0000-00-00 00:00:00":
		if !bytes.Contains(images, append([]byte{byte(len(s))}, s...)) {
			s += ".000000"
		}
	case strings.HasPrefix(s, "base64:type") && !strings.Contains(s, `\`) && !bytes.Contains(images, []byte(s)):
		const line = 76
		for n := strings.LastIndexByte(s, ':') + 1 + line; n < len(s); n = line {
			out, s = append(append(out, s[:n]...), `\n`...), s[n:]
		}
	}
	// The library also escapes <, >, &, U+2028 and U+2029.
	for {
		i := strings.IndexByte(s, '\\')
		if i < 0 || len(s)-i < len(`\u0000`) {
			return append(out, s...)
		}
		if s[i+1] == 'u' {
			if r, err := strconv.ParseUint(s[i+2:i+6], 16, 16); err == nil && strings.ContainsRune("<>&\u2028\u2029", rune(r)) {
				out, s = utf8.AppendRune(append(out, s[:i]...), rune(r)), s[i+6:]
				continue
			}
		}
		out, s = append(out, s[:i+2]...), s[i+2:]
	}
}
