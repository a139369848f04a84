package pgtable

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgconn"
)

// Charset converts text for a database that can store codes that are no character. The server would fail the whole
// query or stream at such a code, so it is told not to convert. A value that holds one is passed on as it is stored.
// A nil Charset leaves conversion to the server.
type Charset struct {
	euc              bool
	toUTF8, fromUTF8 map[string]string // nil for SQL_ASCII, whose text is never converted
	characters       string            // the codes that are characters, as ranges of a regular expression
}

// Unconverted is the client_encoding for use with a Charset.
const Unconverted = "SQL_ASCII"

// codesQuery lists each code as "stored UTF-8 back", in hexadecimal. Only PL/pgSQL can try a conversion.
const codesQuery = `DO $$ DECLARE code bytea; utf8 bytea; list text[]; e name = current_setting('server_encoding'); BEGIN
	FOR code IN SELECT decode(to_hex(n), 'hex') FROM (
		SELECT generate_series(128, 255) WHERE e NOT LIKE 'EUC%' UNION ALL
		SELECT lead * 256 + generate_series(161, 254) FROM (
			SELECT generate_series(161, 254) UNION ALL SELECT unnest(142 || ARRAY(SELECT generate_series(143 * 256 + 161, 143 * 256 + 254))) WHERE e LIKE 'EUC_J%'
		) l(lead) WHERE e LIKE 'EUC%') c(n) ORDER BY n LOOP
		BEGIN
			utf8 = convert(code, e, 'UTF8');
			list = array_append(list, concat_ws(' ', encode(code, 'hex'), encode(utf8, 'hex'), encode(convert(utf8, 'UTF8', e), 'hex')));
		EXCEPTION WHEN data_exception THEN
		END;
	END LOOP;
	PERFORM set_config('postrider.codes', array_to_string(list, ','), true);
END $$; SELECT current_setting('postrider.codes')`

var charsets sync.Map // by server version and encoding

// CharsetOf reads the server's own conversion table.
func CharsetOf(ctx context.Context, conn *pgconn.PgConn) (*Charset, error) {
	encoding := conn.ParameterStatus("server_encoding")
	switch encoding {
	case "UTF8", "EUC_TW": // a regular expression cannot hold the latter's four-byte codes
		return nil, nil
	case Unconverted:
		return &Charset{}, nil
	}
	key := conn.ParameterStatus("server_version") + encoding
	if c, ok := charsets.Load(key); ok {
		return c.(*Charset), nil
	}
	results, err := conn.Exec(ctx, codesQuery).ReadAll()
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(pg.Code, "42") { // PL/pgSQL is missing or denied
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the encoding %s: %w", encoding, err)
	}
	c := newCharset(strings.HasPrefix(encoding, "EUC"), string(results[len(results)-1].Rows[0][0]))
	if !c.euc && len(c.toUTF8) == 128 { // every byte is a character
		c = nil
	}
	charsets.Store(key, c)
	return c, nil
}

func newCharset(euc bool, codes string) *Charset {
	c := &Charset{euc: euc, toUTF8: map[string]string{}, fromUTF8: map[string]string{}}
	ranges := [][2]int{{1, 0x7f}}
	for entry := range strings.SplitSeq(codes, ",") {
		var forms [3]string
		for i, digits := range strings.SplitN(entry, " ", len(forms)) {
			form, _ := hex.DecodeString(digits)
			forms[i] = string(form)
		}
		c.toUTF8[forms[0]], c.fromUTF8[forms[1]] = forms[1], forms[2]
		code := 0
		for _, b := range []byte(forms[0]) {
			code = code<<8 | int(b)
		}
		if last := &ranges[len(ranges)-1]; last[1] == code-1 {
			last[1] = code
		} else {
			ranges = append(ranges, [2]int{code, code})
		}
	}
	for _, r := range ranges {
		c.characters += fmt.Sprintf(`\x%x-\x%x`, r[0], r[1])
	}
	return c
}

// Decode returns stored text as UTF-8. It may return text itself.
func (c *Charset) Decode(text []byte) []byte {
	if c == nil || c.toUTF8 == nil || !slices.ContainsFunc(text, func(b byte) bool { return b >= utf8.RuneSelf }) {
		return text
	}
	out := make([]byte, 0, len(text)+len(text)/2)
	for rest := text; len(rest) > 0; {
		if rest[0] < utf8.RuneSelf {
			out, rest = append(out, rest[0]), rest[1:]
			continue
		}
		size := 1
		if c.euc && rest[0] == 0x8f { // the third code set
			size = min(3, len(rest))
		} else if c.euc {
			size = min(2, len(rest))
		}
		character, ok := c.toUTF8[string(rest[:size])]
		if !ok {
			return text
		}
		out, rest = append(out, character...), rest[size:]
	}
	return out
}

// Encode is the reverse of Decode. What the encoding lacks keeps its bytes.
func (c *Charset) Encode(text string) string {
	if c == nil || c.toUTF8 == nil || c.euc && !utf8.ValidString(text) {
		return text
	}
	var out strings.Builder
	for text != "" {
		_, size := utf8.DecodeRuneInString(text)
		if size > 1 && c.fromUTF8[text[:size]] != "" {
			out.WriteString(c.fromUTF8[text[:size]])
		} else {
			out.WriteString(text[:size])
		}
		text = text[size:]
	}
	return out.String()
}

// Bytes is Decode in SQL: it turns a text expression into bytea.
func (c *Charset) Bytes(text string) string {
	converted, stored := "convert_to("+text+", 'UTF8')", "convert_to("+text+", '"+Unconverted+"')"
	if c == nil {
		return converted
	} else if c.toUTF8 == nil {
		return stored
	}
	return fmt.Sprintf("CASE WHEN %s ~ '[^%s]' THEN %s ELSE %s END", text, c.characters, stored, converted)
}
