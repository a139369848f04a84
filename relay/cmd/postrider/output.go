package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mattn/go-runewidth"
	"golang.org/x/term"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// outputFormat is what -o asks for among the forms a command has; the first is its default.
func (c *cli) outputFormat(forms ...string) (string, error) {
	if c.format == "" {
		return forms[0], nil
	}
	if !slices.Contains(forms, c.format) {
		return "", diagnosis.Usage.New("-o", "unsupported output format").Say("use " + strings.Join(forms, ", "))
	}
	return c.format, nil
}

// print writes data to stdout: value as JSON, or what table draws. It is all that a verb with the
// forms table and json needs.
func (c *cli) print(value any, draw func(t *table)) error {
	format, err := c.outputFormat("table", "json")
	if err != nil {
		return err
	}
	if format == "json" {
		return printJSON(c.out, value)
	}
	t := newTable(c.out)
	draw(t)
	err = t.flush()
	c.explainHidden(fmt.Sprint(t.rows))
	return err
}

// printJSON writes value indented, with < > & as they are.
func printJSON(w io.Writer, value any) error {
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(value); err != nil {
		return err
	}
	// What the encoder leaves as it is stands in strings, where JSON has an escape for it.
	_, err := io.WriteString(w, escape(text.String(), func(r rune) bool { return r >= 0x7f && rewrites(r) }, `\u%04x`))
	return err
}

// table draws aligned columns.
type table struct {
	w      io.Writer
	rows   [][]string
	titled bool
}

func newTable(w io.Writer) *table { return &table{w: w} }

// header sets the column titles; row adds a line below. Cells are data of others: control
// characters, which could rewrite the terminal, are shown as escapes.
func (t *table) header(cells ...string) {
	t.rows, t.titled = append([][]string{cells}, t.rows...), true
}

func (t *table) row(cells ...any) {
	line := make([]string, len(cells))
	for i, cell := range cells {
		line[i] = printable(fmt.Sprint(cell))
	}
	t.rows = append(t.rows, line)
}

func (t *table) flush() error {
	var widths []int // of all columns but a row's last
	for _, row := range t.rows {
		for i, cell := range row[:len(row)-1] {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], columns(cell))
		}
	}
	var text strings.Builder
	for n, row := range t.rows {
		line := ""
		for i, cell := range row {
			line += cell
			if i < len(row)-1 {
				line += strings.Repeat(" ", widths[i]-columns(cell)+2)
			}
		}
		line = strings.TrimRight(line, " ")
		if n == 0 && t.titled && colors(t.w) {
			line = "\x1b[1m" + line + "\x1b[0m"
		}
		text.WriteString(line + "\n")
	}
	_, err := io.WriteString(t.w, text.String())
	return err
}

// widths ignores the locale, so that output is the same everywhere.
var widths = runewidth.Condition{StrictEmojiNeutral: true}

// columns is how many columns of a terminal a text takes.
func columns(s string) int { return widths.StringWidth(s) }

// cut shortens a text to so many columns.
func cut(s string, most int) string { return widths.Truncate(s, most, "…") }

// rewrites says whether a rune could change what a terminal shows beside it.
func rewrites(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// printable shows as escapes what data of others could do to a terminal, bytes that are no text among it.
func printable(s string) string { return escape(s, rewrites, `\x%02x`) }

// escape writes the runes that are bad, and bytes that are no text, as \u202e; in the short form below 0x100.
func escape(s string, bad func(rune) bool, short string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, bad) {
		return s
	}
	var b strings.Builder
	for len(s) > 0 {
		r, n := utf8.DecodeRuneInString(s)
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, short, s[0])
		case bad(r) && r < 0x100:
			fmt.Fprintf(&b, short, r)
		case bad(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteString(s[:n])
		}
		s = s[n:]
	}
	return b.String()
}

// colors says whether w is a terminal that may be sent colours: NO_COLOR and TERM=dumb forbid them.
func colors(w io.Writer) bool {
	return os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" && isTerminal(w)
}

// isTerminal says whether w (or r) is one that a person looks at.
func isTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
