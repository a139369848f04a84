// Package archive saves outbox rows to compressed JSON Lines files and restores them.
// docs/reference/retention.md#archive-format specifies the format.
package archive

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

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
	Row    string            `json:"row"`
	State  event.State       `json:"state"`
	Values map[string]*value `json:"values"`
	// Topic is the one that an operator chose for the event, if no topic column holds it.
	Topic string `json:"topic,omitempty"`
	// Storage holds SQLite's storage class for values that are not text: there, any column can hold any type.
	Storage map[string]string `json:"storage,omitempty"`
}

// trailer is the last line of a file.
type trailer struct {
	Rows *int `json:"rows"`
}

// value holds arbitrary bytes. Text is written as a JSON string, which is searchable and compresses well.
type value string

type binaryValue struct {
	Base64 []byte `json:"base64"`
}

func (v *value) MarshalJSON() ([]byte, error) {
	s := string(*v)
	if utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' && r != '\n' && r != '\r' && r != '\t' }) {
		return json.Marshal(s)
	}
	return json.Marshal(binaryValue{[]byte(s)})
}

func (v *value) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		return json.Unmarshal(data, (*string)(v))
	}
	var b binaryValue
	if err := json.Unmarshal(data, &b); err != nil || b.Base64 == nil {
		return errors.New("invalid value")
	}
	*v = value(b.Base64)
	return nil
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
	if err := rows(func(r record) error { n++; return lines.Encode(r) }); err != nil {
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

func (r record) matches(h header) bool {
	for _, c := range h.Columns {
		if _, ok := r.Values[c.Name]; !ok {
			return false
		}
	}
	return len(r.Values) == len(h.Columns) && (r.State == event.StateSent || r.State == event.StateDead)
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
			record
			trailer
		}
		if !utf8.Valid(lines.line) || json.Unmarshal(lines.line, &line) != nil || line.Rows == nil && !line.matches(h) {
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
		if err := each(line.record); err != nil {
			return h, err
		}
	}
	return h, damaged("the trailer is missing")
}
