// Package partitioner maps a record's key to a partition, in the way of the Kafka client that published the topic before.
package partitioner

import (
	"hash/crc32"
	"hash/fnv"
)

// Name is a value of record.partitioner. The empty name means Murmur2.
type Name string

// Each partitioner is the default of a family of clients.
const (
	Murmur2 Name = "murmur2" // the Java client
	CRC32   Name = "crc32"   // librdkafka
	FNV1a   Name = "fnv1a"   // sarama
)

// All lists the partitioners, with the default first.
var All = []Name{Murmur2, CRC32, FNV1a}

// Of returns a key's partition. An empty key is hashed like any other, although librdkafka spreads it, because its events
// would otherwise lose their order.
func (n Name) Of(key []byte, partitions int32) int32 {
	switch n {
	case CRC32:
		return int32(crc32.ChecksumIEEE(key) % uint32(partitions))
	case FNV1a:
		h := fnv.New32a()
		_, _ = h.Write(key)
		// Sarama negates a negative remainder. Clearing the sign bit instead would choose other partitions.
		remainder := int32(h.Sum32()) % partitions
		return max(remainder, -remainder)
	default:
		return int32(murmur2(key)&0x7fffffff) % partitions
	}
}
