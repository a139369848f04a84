package broker

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	snapshotFile = "snapshot.json"
	topicsFile   = "topics.json"

	logHeader  = 8  // An entry of kfake's logs begins with its length and its checksum.
	indexEntry = 15 // A segment's index has this many bytes for each batch.

	// These are from Kafka's format for record batches.
	batchHeader   = 12 // It has the first offset and the length of the rest.
	checksumEnd   = 21
	transactional = 0x10
	control       = 0x20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// openTransactions has the epoch of each producer whose last records in a partition have no marker.
type openTransactions map[int64]int16

// trim cuts a file to the part that was completely written. kfake would otherwise append behind the rest.
func trim(path string, complete func([]byte) (size int, ok bool)) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	switch size, ok := complete(data); {
	case !ok:
		return fmt.Errorf("%s is invalid at byte %d", path, size)
	case size < len(data):
		return os.Truncate(path, int64(size))
	}
	return nil
}

func trimLog(path string) error { return trim(path, completeEntries) }

func completeEntries(data []byte) (size int, ok bool) {
	const longest = 1 << 20
	for rest := data; len(rest) >= logHeader; rest = data[size:] {
		length := int(binary.LittleEndian.Uint32(rest))
		if logHeader+length > len(rest) {
			return size, length < longest
		}
		if length == 0 || crc32.Checksum(rest[logHeader:logHeader+length], castagnoli) != binary.LittleEndian.Uint32(rest[4:]) {
			return size, false
		}
		size += logHeader + length
	}
	return size, true
}

func trimPartition(dir string) (openTransactions, error) {
	segments, _ := fs.Glob(os.DirFS(dir), "[0-9]*") // The pattern is valid.
	for i, name := range segments {                 // An index whose segment is missing must be noticed.
		segments[i] = strings.Replace(name, ".idx", ".dat", 1)
	}
	slices.SortFunc(segments, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) }) // Their names are offsets.
	open := openTransactions{}
	for _, name := range slices.Compact(segments) {
		indexed := 0
		if info, err := os.Stat(filepath.Join(dir, strings.TrimSuffix(name, ".dat")+".idx")); err == nil {
			indexed = int(info.Size() / indexEntry)
		}
		if err := trim(filepath.Join(dir, name), func(data []byte) (int, bool) { return completeBatches(data, indexed, open) }); err != nil {
			return nil, err
		}
	}
	return open, nil
}

// completeBatches checks the batches that the index lists. A batch is written before its index entry and acknowledged after it, so
// one more may follow, whole or in part.
func completeBatches(data []byte, indexed int, open openTransactions) (size int, ok bool) {
	for range indexed {
		var b kmsg.RecordBatch
		if b.ReadFrom(data[size:]) != nil || crc32.Checksum(data[size+checksumEnd:size+batchHeader+int(b.Length)], castagnoli) != uint32(b.CRC) {
			return size, false
		}
		if size += batchHeader + int(b.Length); b.Attributes&control != 0 {
			delete(open, b.ProducerID)
		} else if b.Attributes&transactional != 0 {
			open[b.ProducerID] = b.ProducerEpoch
		}
	}
	rest := data[size:]
	return size, len(rest) < batchHeader || len(rest) <= batchHeader+int(binary.BigEndian.Uint32(rest[8:]))
}
