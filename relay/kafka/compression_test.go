package kafka

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCompression_JavaLevelsApply(t *testing.T) {
	t.Parallel()
	var input []byte
	for i := range 1000 {
		input = fmt.Appendf(input, `{"order":%d,"customer":"c-%d","total":%d}`, i%97, i*i%89, i*7%83)
	}
	size := func(codec string, more ...string) int {
		cfg := parsed(t, properties("a:1", append(more, "compression.type", codec)...))
		compressor, err := kgo.DefaultCompressor(cfg.codec())
		require.NoError(t, err)
		output, _ := compressor.Compress(new(bytes.Buffer), input)
		return len(output)
	}
	for codec, levels := range map[string][2]string{"zstd": {"3", "19"}, "lz4": {"9", "17"}} {
		property := "compression." + codec + ".level"
		require.Equal(t, size(codec), size(codec, property, levels[0]), "Java's default for %s", codec)
		require.Less(t, size(codec, property, levels[1]), size(codec), codec)
	}
}
