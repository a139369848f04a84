package archive

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/klauspost/compress/gzip"
)

// A damaged file can expand a thousandfold, so lines are checked while they are read.
const (
	maxLine   = 1 << 30 // ten times the largest record
	maxHeader = 4 << 20
	maxSyntax = 1 << 20 // bytes outside strings, which bound the number of values in a line
	// longLine is as much of a line as is buffered before the file is known to be complete.
	longLine = 4 << 20
)

var errInvalidLine = errors.New("a line is not a header, row or trailer")

// lineReader reads the lines of a gzip file.
type lineReader struct {
	text    *bufio.Reader
	file    io.ReaderAt // the compressed file, until it has been found complete
	discard bool        // keep only the start of each line
	longest int

	line []byte
	err  error // other than io.EOF
}

func newLineReader(r io.Reader) (*lineReader, error) {
	zip, err := gzip.NewReader(r)
	if err != nil {
		return nil, fmt.Errorf("not a readable gzip file: %w", err)
	}
	l := &lineReader{text: bufio.NewReaderSize(zip, 64<<10)}
	l.file, _ = r.(io.ReaderAt)
	return l, nil
}

// next reads a line of at most limit bytes, and reports whether there was one.
func (l *lineReader) next(limit int) bool {
	var syntax syntaxCounter
	l.line = l.line[:0]
	for size := 0; l.err == nil; {
		part, err := l.text.ReadSlice('\n')
		size += len(part)
		l.longest = max(l.longest, size)
		switch {
		case syntax.add(part) > maxSyntax:
			l.err = errInvalidLine
		case size > limit:
			l.err = fmt.Errorf("a line is longer than %d MiB", limit>>20)
		case size > longLine && l.file != nil:
			l.err = l.checkComplete()
		}
		if !l.discard || len(l.line) == 0 {
			l.line = append(l.line, part...)
		}
		switch {
		case l.err != nil:
		case err == nil, errors.Is(err, io.EOF):
			return size > 0
		case !errors.Is(err, bufio.ErrBufferFull):
			l.err = err
		}
	}
	return false
}

// checkComplete reads the whole file in constant memory. If it ends with a trailer, l makes room for its longest line.
func (l *lineReader) checkComplete() error {
	all, err := newLineReader(io.NewSectionReader(l.file, 0, math.MaxInt64))
	if err != nil {
		return err
	}
	l.file, all.file, all.discard = nil, nil, true
	complete := false
	for all.next(maxLine) {
		if !bytes.Contains(all.line, []byte(`"`)) {
			return errInvalidLine
		}
		complete = len(all.line) < 64 && bytes.Contains(all.line, []byte(`"rows"`))
	}
	if all.err != nil {
		return all.err
	}
	if !complete {
		return errors.New("the trailer is missing")
	}
	l.line = slices.Grow(l.line, all.longest-len(l.line))
	return nil
}

// syntaxCounter counts the bytes of JSON text that are not inside a string.
type syntaxCounter struct {
	count           int
	quoted, escaped bool
}

func (s *syntaxCounter) add(text []byte) int {
	if s.quoted && !s.escaped && bytes.IndexByte(text, '"') < 0 && bytes.IndexByte(text, '\\') < 0 {
		return s.count
	}
	for _, c := range text {
		switch {
		case s.escaped:
			s.escaped = false
		case c == '"':
			s.quoted = !s.quoted
			s.count++
		case s.quoted:
			s.escaped = c == '\\'
		default:
			s.count++
		}
	}
	return s.count
}
