package config

import (
	"cmp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
)

// otherPartitionerNames are what people copy from a producer's settings, or the client that they mean.
var otherPartitionerNames = map[string]partitioner.Name{
	"murmur2": partitioner.Murmur2, "murmur2_random": partitioner.Murmur2, "java": partitioner.Murmur2,
	"consistent": partitioner.CRC32, "consistent_random": partitioner.CRC32, "librdkafka": partitioner.CRC32,
	"fnv1a": partitioner.FNV1a, "fnv1a_random": partitioner.FNV1a, "sarama": partitioner.FNV1a,
}

// ChoosesPartitioner reports whether record.partitioner is set, even if to its default.
func (c *Config) ChoosesPartitioner() bool {
	return c.partitionerSet || c.Record.Partitioner != string(partitioner.Murmur2) && c.Record.Partitioner != ""
}

func (c *checker) partitioner() {
	const key = "record.partitioner"
	name := cmp.Or(c.Record.Partitioner, string(partitioner.Murmur2))
	if meant := string(otherPartitionerNames[strings.ToLower(name)]); meant != "" && meant != name {
		c.bad(key, show(name)+" is not recognized", diagnosis.Say("did you mean "+meant+"?"))
		return
	}
	var known []string
	for _, n := range partitioner.All {
		known = append(known, string(n))
	}
	c.choice(key, name, known)
}

// ignoredPartitioner explains librdkafka's partitioner in a properties file. Obeying it would move the keys of relays that
// have always ignored it.
func (c *checker) ignoredPartitioner(value string) string {
	ours := cmp.Or(partitioner.Name(c.Record.Partitioner), partitioner.Murmur2)
	text := "ignored; record.partitioner (" + string(ours) + ") chooses the partitions"
	if theirs := otherPartitionerNames[strings.TrimSpace(value)]; theirs != "" && theirs != ours {
		text += "; to take over from a producer with this file, set it to " + string(theirs) + " before the relay first publishes"
	}
	return text
}
