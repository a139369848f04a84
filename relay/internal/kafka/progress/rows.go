package progress

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
)

// The value of a progress record lists rows in this format. Numbers are unsigned varints, and a string follows its length.
//
//	version (1), number of topics, topics, number of rows,
//	then for each row: row id, 8 bytes of the event's hash (big endian), index of the topic, partition, offset
//
// A decimal row id, as nearly all are, is written as a length of 0 and then the zigzag difference from the previous one.
const version = 1

// maxRows bounds what one record may list, so that a damaged count costs no memory.
const maxRows = 1 << 20

// Sizes in bytes.
const (
	// MaxRecord bounds a progress record, so that clusters with a limit far below the usual one accept it.
	MaxRecord = 256 << 10
	// RecordOverhead bounds a progress record's framing, key and header name.
	RecordOverhead = 256
	// RowOverhead bounds the numbers of one row.
	RowOverhead = 40
)

// Split divides rows so that each part encodes to at most limit bytes. There is always at least one part.
func Split(rows []event.SentRow, limit int) (parts [][]event.SentRow) {
	first, size := 0, 0
	for i := range rows {
		n := RowOverhead + len(rows[i].Row)
		if i == first || rows[i].Receipt.Topic != rows[i-1].Receipt.Topic {
			n += len(rows[i].Receipt.Topic)
		}
		if i > first && size+n > limit {
			parts = append(parts, rows[first:i])
			first, size = i, len(rows[i].Receipt.Topic)
		}
		size += n
	}
	return append(parts, rows[first:])
}

// Encode returns the value of a progress record.
func Encode(sent []event.SentRow) []byte {
	topics := map[string]uint64{}
	var names []string
	for i := range sent {
		name := sent[i].Receipt.Topic
		if _, known := topics[name]; !known {
			topics[name] = uint64(len(names))
			names = append(names, name)
		}
	}
	b := make([]byte, 0, 16+24*len(sent))
	b = append(b, version)
	b = binary.AppendUvarint(b, uint64(len(names)))
	for _, name := range names {
		b = appendText(b, name)
	}
	b = binary.AppendUvarint(b, uint64(len(sent)))
	last := int64(0)
	for i := range sent {
		s := &sent[i]
		if id, ok := decimal(string(s.Row)); ok {
			b = binary.AppendUvarint(b, 0)
			b = binary.AppendVarint(b, id-last)
			last = id
		} else {
			b = appendText(b, string(s.Row))
		}
		b = binary.BigEndian.AppendUint64(b, s.Event)
		b = binary.AppendUvarint(b, topics[s.Receipt.Topic])
		b = binary.AppendUvarint(b, uint64(s.Receipt.Partition))
		b = binary.AppendUvarint(b, uint64(s.Receipt.Offset))
	}
	return b
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// decimal parses a number only if formatting it gives the same text.
func decimal(s string) (n int64, ok bool) {
	if s == "" || len(s) > 18 || s[0] == '0' && len(s) > 1 {
		return 0, false
	}
	for _, c := range []byte(s) {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = 10*n + int64(c-'0')
	}
	return n, true
}

// Errors of Decode.
var (
	ErrCorrupt = errors.New("the progress record is corrupt")
	ErrNewer   = errors.New("written by a newer version of the relay")
)

// Decode reverses Encode.
func Decode(b []byte) (sent []event.SentRow, err error) {
	switch {
	case len(b) == 0 || b[0] == 0:
		return nil, ErrCorrupt
	case b[0] > version:
		return nil, fmt.Errorf("%w: format %d, but this version reads format %d", ErrNewer, b[0], version)
	}
	r := decoder{b: b[1:]}
	names := make([]string, 0, 4)
	for range r.count() {
		names = append(names, r.text(r.number()))
	}
	last := int64(0)
	for range r.count() {
		var s event.SentRow
		if n := r.number(); n == 0 {
			last += r.signed()
			s.Row = event.RowID(fmt.Sprint(last))
		} else {
			s.Row = event.RowID(r.text(n))
		}
		s.Event = r.hash()
		topic := r.number()
		s.Receipt.Partition, s.Receipt.Offset = int32(r.number()), int64(r.number())
		if r.bad || topic >= uint64(len(names)) {
			return nil, ErrCorrupt
		}
		s.Receipt.Topic = names[topic]
		sent = append(sent, s)
	}
	if r.bad || len(r.b) > 0 {
		return nil, ErrCorrupt
	}
	return slices.Clip(sent), nil
}

// decoder consumes b. After the first error, it returns only zero values.
type decoder struct {
	b   []byte
	bad bool
}

func (r *decoder) number() uint64 {
	n, size := binary.Uvarint(r.b)
	if size <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[size:]
	return n
}

func (r *decoder) signed() int64 {
	n, size := binary.Varint(r.b)
	if size <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[size:]
	return n
}

func (r *decoder) count() uint64 {
	n := r.number()
	if n > maxRows {
		r.bad, r.b = true, nil
		return 0
	}
	return n
}

func (r *decoder) text(n uint64) string {
	if uint64(len(r.b)) < n {
		r.bad, r.b = true, nil
		return ""
	}
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

func (r *decoder) hash() uint64 {
	if len(r.b) < 8 {
		r.bad, r.b = true, nil
		return 0
	}
	h := binary.BigEndian.Uint64(r.b)
	r.b = r.b[8:]
	return h
}
