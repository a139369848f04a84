package binlog

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

const binaryCollation = 63

// convertBytes keeps a conversion, whose statement is twice as long, far below max_allowed_packet.
const convertBytes = 128 << 10

// charset converts text with the server's own tables, which differ from the standard ones in places.
// A nil charset converts nothing.
type charset struct {
	db    *sql.DB
	name  string
	runes []rune // of a single-byte character set
	ascii bool   // ASCII text needs no conversion
}

func (d *decoder) charset(ctx context.Context, collation uint64) (*charset, error) {
	if c, ok := d.charsets[collation]; ok || collation == binaryCollation {
		return c, nil
	}
	c := &charset{db: d.log.table.DB}
	var width int
	find := func(view string) error {
		return c.db.QueryRowContext(ctx, "SELECT character_set_name, maxlen FROM information_schema."+view+
			" JOIN information_schema.character_sets USING (character_set_name) WHERE id = ?", collation).Scan(&c.name, &width)
	}
	err := find("collations")
	if errors.Is(err, sql.ErrNoRows) && d.log.table.MariaDB { // the uca1400 collations
		err = find("collation_character_set_applicability")
	}
	if err != nil {
		return nil, fmt.Errorf("look up collation %d: %w", collation, err)
	}
	switch {
	case strings.HasPrefix(c.name, "utf8"):
		c = nil
	case width == 1:
		all := make([]byte, 256)
		if c.name == "ascii" { // MySQL rejects the upper half
			all = all[:utf8.RuneSelf]
		}
		for i := range all {
			all[i] = byte(i)
		}
		text, err := c.toUTF8(ctx, all)
		if err != nil {
			return nil, err
		}
		c.ascii = strings.HasPrefix(string(text), string(all[:utf8.RuneSelf]))
		if runes := []rune(string(text)); len(runes) == 256 {
			c.runes = runes
		}
	default:
		c.ascii = !strings.HasPrefix(c.name, "utf") && c.name != "ucs2"
	}
	d.charsets[collation] = c
	return c, nil
}

func (c *charset) toUTF8(ctx context.Context, text []byte) ([]byte, error) {
	if c == nil || len(text) == 0 || c.ascii && !slices.ContainsFunc(text, func(b byte) bool { return b >= utf8.RuneSelf }) {
		return text, nil
	}
	var out []byte
	if c.runes != nil {
		for _, b := range text {
			out = utf8.AppendRune(out, c.runes[b])
		}
		return out, nil
	}
	for rest := text; len(rest) > 0; {
		n := 0
		for n < len(rest) && n < convertBytes {
			n = min(n+charWidth(c.name, rest[n:]), len(rest))
		}
		part, err := c.convert(ctx, rest[:n])
		if err != nil {
			return nil, err
		}
		out, rest = append(out, part...), rest[n:]
	}
	return out, nil
}

func (c *charset) convert(ctx context.Context, text []byte) (out []byte, err error) {
	err = c.db.QueryRowContext(ctx, fmt.Sprintf("SELECT CONVERT(X'%x' USING %s)", text, c.name)).Scan(&out)
	switch n := code(err); {
	case err == nil && out == nil:
		return nil, fmt.Errorf("a logged value is not valid %s", c.name)
	case n != 0:
		return nil, fmt.Errorf("convert text from %s: server error %d", c.name, n) // its message may quote the text
	case err != nil:
		return nil, fmt.Errorf("convert text from %s: %w", c.name, err)
	}
	return out, nil
}

// charWidth returns the length in bytes of the first character of a text, which must not be empty.
func charWidth(charset string, text []byte) int {
	first, second := text[0], text[min(1, len(text)-1)]
	const surrogateMask, highSurrogate = 0xfc, 0xd8
	switch {
	case charset == "utf32", charset == "utf16" && first&surrogateMask == highSurrogate,
		charset == "utf16le" && second&surrogateMask == highSurrogate:
		return 4
	case charset == "ucs2", charset == "utf16", charset == "utf16le":
		return 2
	case first <= 0x80, (charset == "sjis" || charset == "cp932") && first >= 0xa1 && first <= 0xdf: // half-width kana
		return 1
	case (charset == "ujis" || charset == "eucjpms") && first == 0x8f:
		return 3
	case charset == "gb18030" && second >= '0' && second <= '9':
		return 4
	}
	return 2
}
