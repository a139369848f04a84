package binlog

import (
	"bufio"
	"bytes"
	"context"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// It is not parallel, because it measures the whole process.
func TestStream_memory_does_not_grow_with_other_tables(t *testing.T) {
	r := newRig(t, serverAddress(t, "mysql"))
	l, p := r.start()
	r.exec("CREATE TABLE blobs (b LONGBLOB)", "INSERT INTO blobs VALUES (REPEAT('x', 20000000))", "SET binlog_transaction_compression = ON", "BEGIN",
		"INSERT INTO blobs SELECT b FROM blobs", "INSERT INTO outbox (id, payload) VALUES ('large', JSON_QUOTE(REPEAT('y', 600000)))",
		"INSERT INTO blobs SELECT b FROM blobs", add("a"), "COMMIT")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	b := r.expect(l, p, "large a")
	runtime.ReadMemStats(&after)
	require.Equal(t, `"`+strings.Repeat("y", 600000)+`"`, string(b.Changes[0].Event.Payload))
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(60<<20), "the other table's rows alone are 80 MB")
}

func FuzzDump(f *testing.F) {
	f.Add([]byte("\x14\x00\x00\x01\x00\x00\x00\x00\x00\x1b\x01\x00\x00\x00\x13\x00\x00\x00\x00\x00\x00\x00\x00\x00"))
	f.Add([]byte("\x0a\x00\x00\x01\xff\xd4\x04#HY000x"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		d := &dump{parser: newParser("mysql"), packet: packet{from: bufio.NewReader(bytes.NewReader(stream))}}
		for events := 0; ; events++ {
			if _, err := d.next(context.Background()); err != nil {
				return
			}
			require.Less(t, events, len(stream)<<10, "the stream must end")
		}
	})
}
