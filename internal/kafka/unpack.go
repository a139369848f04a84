package kafka

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
)

// minUnpacked is the lowest limit for a record batch, whatever MaxBufferedBytes is.
const minUnpacked = 64 << 20

// errUnpackLater makes the client fetch a batch again.
var errUnpackLater = errors.New("enough is unpacked for now")

// unpacker bounds what the client decompresses. Fetches are limited in compressed bytes, and each is unpacked as a whole.
type unpacker struct {
	others kgo.Decompressor
	zstd   *zstd.Decoder
	limit  int64
	used   atomic.Int64 // The poll that brings errUnpackLater resets it.
}

func newUnpacker(limit int) *unpacker {
	u := &unpacker{others: kgo.DefaultDecompressor(), limit: int64(max(minUnpacked, limit))}
	// The option also limits a frame's window, which is 128 MiB at the highest level. Only a zero would be refused.
	u.zstd, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(uint64(max(128<<20, u.limit))))
	return u
}

func (u *unpacker) Decompress(packed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if u.used.Load() >= u.limit {
		return nil, errUnpackLater
	}
	batch, err := u.unpack(packed, codec)
	if int64(len(batch)) > u.limit || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return nil, fmt.Errorf("a batch of records unpacks to more than %d MiB\n"+
			"raise Options.MaxBufferedBytes above its size, or skip it with postrider inbox skip --group GROUP --past TOPIC:PARTITION:OFFSET", u.limit>>20)
	}
	u.used.Add(int64(len(batch)))
	return batch, err
}

// unpack stops early for the codecs that can shrink data a thousandfold.
func (u *unpacker) unpack(packed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	switch codec {
	case kgo.CodecZstd:
		return u.zstd.DecodeAll(packed, nil)
	case kgo.CodecGzip:
		r, err := gzip.NewReader(bytes.NewReader(packed))
		if err != nil {
			return nil, err
		}
		return io.ReadAll(io.LimitReader(r, u.limit+1))
	default:
		return u.others.Decompress(packed, codec)
	}
}
