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
	if err := c.db.QueryRowContext(ctx, fmt.Sprintf("SELECT CONVERT(X'%x' USING %s)", text, c.name)).Scan(&out); code(err) != 0 {
		return nil, fmt.Errorf("convert text from %s: server error %d", c.name, code(err)) // its message may quote the text
	} else if err != nil {
		return nil, fmt.Errorf("convert text from %s: %w", c.name, err)
	}
	if out == nil {
		return nil, fmt.Errorf("a logged value is not valid %s", c.name)
	}
	return out, nil
}
