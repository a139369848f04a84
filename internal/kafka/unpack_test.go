package kafka

import (
	"bytes"
	"compress/gzip"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
)

// pack streams zeros as Java's client does, so the result does not state their number.
func pack(t *testing.T, codec kgo.CompressionCodecType, mebibytes int) []byte {
	var packed bytes.Buffer
	var w io.WriteCloser
	if codec == kgo.CodecGzip {
		w, _ = gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	} else {
		w, _ = zstd.NewWriter(&packed, zstd.WithWindowSize(128<<20))
	}
	zeros := make([]byte, 1<<20)
	for range mebibytes {
		_, _ = w.Write(zeros)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return packed.Bytes()
}

func TestUnpacker_StopsOnlyAboveItsLimit(t *testing.T) {
	for _, codec := range []kgo.CompressionCodecType{kgo.CodecGzip, kgo.CodecZstd} {
		if batch, err := newUnpacker(0).Decompress(pack(t, codec, 64), codec); err != nil || len(batch) != 64<<20 {
			t.Errorf("codec %d: got %d bytes and %v", codec, len(batch), err)
		}
		huge := pack(t, codec, 200)
		if batch, _ := newUnpacker(0).unpack(huge, codec); len(batch) > 129<<20 {
			t.Errorf("codec %d: unpacked %d bytes", codec, len(batch))
		}
		if _, err := newUnpacker(0).Decompress(huge, codec); err == nil || !strings.Contains(err.Error(), "more than 64 MiB") {
			t.Errorf("codec %d: got %v", codec, err)
		}
	}
}
