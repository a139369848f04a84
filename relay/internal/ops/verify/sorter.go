package verify

import (
	"bufio"
	"context"
	"encoding/gob"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
)

const (
	runEntries   = 60_000 // about 10 MB
	chunkEntries = 32     // what a merge holds of each run

	// Entries that carry values are bounded by size too.
	runBytes   = 32 << 20
	chunkBytes = 32 << 10
)

// sorter is an external merge sort. It needs a temporary file only beyond limit entries or runBytes of values.
type sorter struct {
	compare func(a, b *entry) int
	limit   int
	buffer  []*entry
	values  int // bytes in buffer
	file    *os.File
	size    int64
	runs    []*run
}

type run struct {
	chunk []*entry
	rest  *gob.Decoder // nil for the run in memory
}

func (s *sorter) add(e *entry) error {
	s.buffer, s.values = append(s.buffer, e), s.values+len(e.Value)
	if len(s.buffer) < s.limit && s.values < runBytes {
		return nil
	}
	if err := s.spill(); err != nil {
		return &event.SetupError{Thing: "temporary file", Reason: err.Error(), Fix: "set TMPDIR to a writable directory with free space, or verify a shorter range"}
	}
	return nil
}

func (s *sorter) spill() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "postrider-verify-"); err != nil {
			return err
		}
		_ = os.Remove(s.file.Name()) // a killed process leaves nothing; on Windows, close removes it
	}
	slices.SortFunc(s.buffer, s.compare)
	w := bufio.NewWriterSize(s.file, 1<<16)
	enc := gob.NewEncoder(w)
	for chunk := range slices.Chunk(s.buffer, min(chunkEntries, 1+len(s.buffer)/(1+s.values/chunkBytes))) {
		if err := enc.Encode(chunk); err != nil {
			return err
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	end, err := s.file.Seek(0, io.SeekCurrent)
	s.runs = append(s.runs, &run{rest: gob.NewDecoder(io.NewSectionReader(s.file, s.size, end-s.size))})
	s.buffer, s.values, s.size = nil, 0, end
	return err
}

// drain visits all entries in order, once.
func (s *sorter) drain(ctx context.Context, visit func(*entry) error) error {
	slices.SortFunc(s.buffer, s.compare)
	var queue []*run // by first entry, the smallest last
	enqueue := func(r *run) error {
		if len(r.chunk) == 0 && r.rest != nil {
			r.chunk = nil
			if err := r.rest.Decode(&r.chunk); err != nil && !errors.Is(err, io.EOF) {
				return err
			}
		}
		if len(r.chunk) > 0 {
			i, _ := slices.BinarySearchFunc(queue, r, func(a, b *run) int { return s.compare(b.chunk[0], a.chunk[0]) })
			queue = slices.Insert(queue, i, r)
		}
		return ctx.Err()
	}
	for _, r := range append(s.runs, &run{chunk: s.buffer}) {
		if err := enqueue(r); err != nil {
			return err
		}
	}
	s.buffer, s.runs = nil, nil
	for len(queue) > 0 {
		r := queue[len(queue)-1]
		if err := visit(r.chunk[0]); err != nil {
			return err
		}
		queue, r.chunk = queue[:len(queue)-1], r.chunk[1:]
		if err := enqueue(r); err != nil {
			return err
		}
	}
	return nil
}

func (s *sorter) close() {
	if s.file != nil {
		_ = s.file.Close()
		_ = os.Remove(s.file.Name())
	}
}
