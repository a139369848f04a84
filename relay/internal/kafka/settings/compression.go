package settings

import (
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
)

// codecLevel translates a level from the Java client's scale. franz-go silently ignores levels that its codecs lack.
func codecLevel(codec string, level int) int {
	switch {
	case codec == "zstd":
		return int(zstd.EncoderLevelFromZstd(level))
	case codec == "lz4" && level == 9: // Java uses the fast compressor for its default level
		return int(lz4.Fast)
	case codec == "lz4":
		return int(lz4.Level1) << ((level - 1) / 2)
	}
	return level
}

func (c *Config) codec() kgo.CompressionCodec {
	var codec kgo.CompressionCodec
	switch c.Compression {
	case "gzip":
		codec = kgo.GzipCompression()
	case "snappy":
		return kgo.SnappyCompression()
	case "lz4":
		codec = kgo.Lz4Compression()
	case "zstd":
		codec = kgo.ZstdCompression()
	default:
		return kgo.NoCompression()
	}
	if level, set := c.levels[c.Compression]; set {
		codec = codec.WithLevel(level)
	}
	return codec
}
