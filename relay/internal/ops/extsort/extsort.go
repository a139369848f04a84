// Package extsort sorts more entries than memory holds.
package extsort

import (
	"bufio"
	"context"
	"encoding/gob"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

const (
	// RunEntries is a Limit at which small entries take about 10 MB.
	RunEntries   = 60_000
	chunkEntries = 32 // what a merge holds of each run

	// Entries that carry values are bounded by size too.
	runBytes   = 32 << 20
	chunkBytes = 32 << 10
)

// Sorter is an external merge sort. It needs a temporary file only beyond Limit entries or runBytes of values.
// Entries go through encoding/gob, which keeps only exported fields, and turns an empty slice into nil.
type Sorter[T any] struct {
	Compare func(a, b *T) int
	Bytes   func(*T) int // of an entry's values; nil if entries are small
	Limit   int

	buffer []*T
	values int // bytes in buffer
	file   *os.File
	size   int64
	runs   []*run[T]
}

type run[T any] struct {
	chunk []*T
	rest  *gob.Decoder // nil for the run in memory
}

// Add keeps the entry, which the caller must not change afterwards.
func (s *Sorter[T]) Add(e *T) error {
	if s.buffer = append(s.buffer, e); s.Bytes != nil {
		s.values += s.Bytes(e)
	}
	if len(s.buffer) < s.Limit && s.values < runBytes {
		return nil
	}
	if err := s.spill(); err != nil {
		return &diagnosis.Diagnosis{Thing: "temporary file", Reason: err.Error(), Fix: diagnosis.Say("set TMPDIR to a writable directory with free space")}
	}
	return nil
}

func (s *Sorter[T]) spill() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "postrider-sort-"); err != nil {
			return err
		}
		_ = os.Remove(s.file.Name()) // a killed process leaves nothing; on Windows, close removes it
	}
	slices.SortFunc(s.buffer, s.Compare)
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
	s.runs = append(s.runs, &run[T]{rest: gob.NewDecoder(io.NewSectionReader(s.file, s.size, end-s.size))})
	s.buffer, s.values, s.size = nil, 0, end
	return err
}

// Drain visits all entries in order, once.
func (s *Sorter[T]) Drain(ctx context.Context, visit func(*T) error) error {
	slices.SortFunc(s.buffer, s.Compare)
	var queue []*run[T] // by first entry, the smallest last
	enqueue := func(r *run[T]) error {
		if len(r.chunk) == 0 && r.rest != nil {
			r.chunk = nil
			if err := r.rest.Decode(&r.chunk); err != nil && !errors.Is(err, io.EOF) {
				return err
			}
		}
		if len(r.chunk) > 0 {
			i, _ := slices.BinarySearchFunc(queue, r, func(a, b *run[T]) int { return s.Compare(b.chunk[0], a.chunk[0]) })
			queue = slices.Insert(queue, i, r)
		}
		return ctx.Err()
	}
	for _, r := range append(s.runs, &run[T]{chunk: s.buffer}) {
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

// Close removes the temporary file.
func (s *Sorter[T]) Close() {
	if s.file != nil {
		_ = s.file.Close()
		_ = os.Remove(s.file.Name())
	}
}
