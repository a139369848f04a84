package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPartitioner_InAPropertiesFileIsIgnoredWithANotice(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ theirs, yaml, want, notice string }{
		{"consistent_random", "", "murmur2", "set it to crc32 before"},
		{"fnv1a ", "", "murmur2", "set it to fnv1a before"},
		{"consistent", "record: {partitioner: crc32}", "crc32", "partitions$"},
		{"murmur2_random", "", "murmur2", "partitions$"},
		{"random", "", "murmur2", "partitions$"},
	} {
		l, problems := loadProperties(t, "bootstrap.servers=k:9092\npartitioner="+c.theirs+"\n", c.yaml)
		require.Empty(t, problems)
		require.Equal(t, c.want, l.Record.Partitioner)
		require.Len(t, l.Notices, 1)
		require.Regexp(t, `ignored; record\.partitioner .*`+c.notice, l.Notices[0])
	}
}

func TestPartitioner_AnotherNameOrPlaceGetsTheRightOne(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		"record: {partitioner: CRC32}":             "did you mean crc32?",
		"record: {partitioner: consistent_random}": "did you mean crc32?",
		"record: {partitioner: Sarama}":            "did you mean fnv1a?",
		"record: {partitioner: random}":            "use murmur2, crc32 or fnv1a",
		"kafka: {partitioner: crc32}":              "did you mean record.partitioner",
	} {
		_, problems := loadProperties(t, "bootstrap.servers=k:9092\n", yaml)
		require.Contains(t, problems, want, yaml)
	}
}
