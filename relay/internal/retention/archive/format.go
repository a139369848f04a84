// Package archive saves outbox rows to compressed JSON Lines files and restores them.
// docs/reference/retention.md#archive-format specifies the format.
package archive

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/klauspost/compress/gzip"

	"github.com/postrider/postrider/relay/internal/event"
)

const (
	formatName    = "postrider-archive"
	formatVersion = 1
	extension     = ".jsonl.gz"
)

// header is the first line of a file.
type header struct {
	Format  string   `json:"format"`
	Version int      `json:"version"`
	Engine  string   `json:"engine"`
	Table   string   `json:"table"`
	Columns []column `json:"columns"`
}

// record is one archived row. A nil value is NULL.
type record struct {
	Row    string
	State  event.State
	Values map[string]*value
	// Topic is the one that an operator chose for the event, if no topic column holds it.
	Topic string
	// Storage holds SQLite's storage class for values that are not text: there, any column can hold any type.
	Storage map[string]string
}

// trailer is the last line of a file.
type trailer struct {
	Rows *int `json:"rows"`
}

// value holds arbitrary bytes. Text is written as a JSON string, which is searchable and compresses well.
type value string

// rowLine is a record with values of JSON's own types. With methods on value, encoding/json would scan each payload three times.
type rowLine struct {
	Row     string            `json:"row"`
	State   event.State       `json:"state"`
	Values  map[string]any    `json:"values"`
	Topic   string            `json:"topic,omitempty"`
	Storage map[string]string `json:"storage,omitempty"`
}

func isControl(r rune) bool { return r < ' ' && r != '\n' && r != '\r' && r != '\t' }

func (r record) line() rowLine {
	values := make(map[string]any, len(r.Values))
	for name, v := range r.Values {
		switch {
		case v == nil:
			values[name] = nil
		case utf8.ValidString(string(*v)) && !strings.ContainsFunc(string(*v), isControl):
			values[name] = v
		default:
			values[name] = map[string][]byte{"base64": []byte(*v)}
		}
	}
	return rowLine{r.Row, r.State, values, r.Topic, r.Storage}
}

// record reports whether the line is a valid row with the header's columns.
func (l rowLine) record(h header) (record, bool) {
	values := make(map[string]*value, len(l.Values))
	for _, c := range h.Columns {
		stored, ok := l.Values[c.Name]
		switch stored := stored.(type) {
		case nil:
			values[c.Name] = nil
		case string:
			values[c.Name] = new(value(stored))
		case map[string]any:
			text, isText := stored["base64"].(string)
			data, err := base64.StdEncoding.DecodeString(text)
			values[c.Name], ok = new(value(data)), isText && err == nil
		default:
			ok = false
		}
		if !ok {
			return record{}, false
		}
	}
	return record{l.Row, l.State, values, l.Topic, l.Storage},
		len(l.Values) == len(h.Columns) && (l.State == event.StateSent || l.State == event.StateDead)
}

// source calls emit for each row of a file.
type source func(emit func(record) error) error

func encode(w io.Writer, h header, rows source) error {
	buffer := bufio.NewWriterSize(w, 64<<10)
	zip, _ := gzip.NewWriterLevel(buffer, gzip.BestSpeed) // the level is valid
	lines := json.NewEncoder(zip)
	h.Format, h.Version = formatName, formatVersion
	if err := lines.Encode(h); err != nil {
		return err
	}
	n := 0
	if err := rows(func(r record) error { n++; return lines.Encode(r.line()) }); err != nil {
		return err
	}
	if err := lines.Encode(trailer{&n}); err != nil {
		return err
	}
	if err := zip.Close(); err != nil {
		return err
	}
	return buffer.Flush()
}

// decode calls each for every row. The checksum comes last, so the rows are trustworthy only once it has
// returned nil. Its own errors never quote the file, which holds payloads.
func decode(r io.Reader, each func(record) error) (h header, err error) {
	lines, err := newLineReader(r)
	if err != nil {
		return h, err
	}
	damaged := func(format string, args ...any) error {
		if lines.err != nil {
			return fmt.Errorf("damaged: %w", lines.err)
		}
		return fmt.Errorf("damaged: "+format, args...)
	}
	lines.next(maxHeader)
	err = json.Unmarshal(lines.line, &h)
	switch {
	case h.Format == formatName && h.Version > formatVersion:
		return h, fmt.Errorf("format version %d needs a newer Postrider", h.Version)
	case err != nil || h.Format != formatName || h.Version < 1 || len(h.Columns) == 0:
		return h, damaged("the first line is not a Postrider archive header")
	}
	for n := 0; lines.next(maxLine); n++ {
		var line struct {
			rowLine
			trailer
		}
		isJSON := utf8.Valid(lines.line) && json.Unmarshal(lines.line, &line) == nil
		row, isRow := line.record(h)
		if !isJSON || line.Rows == nil && !isRow {
			return h, damaged("line %d is not a valid row", n+2)
		}
		if line.Rows != nil {
			if *line.Rows != n {
				return h, damaged("found %d rows, expected %d", n, *line.Rows)
			}
			if lines.next(maxLine) || lines.err != nil {
				return h, damaged("data follows the trailer")
			}
			return h, nil
		}
		if err := each(row); err != nil {
			return h, err
		}
	}
	return h, damaged("the trailer is missing")
}
