package registry

import (
	"encoding/binary"
	"fmt"
)

// If a whole schema is of type bytes, whatever its logical type, Confluent's wire format has the data without the
// length that Avro puts before it. Releases up to 0.4.0 wrote that length, so topics hold values of both forms.

// reframeBytes removes the length from a framed value, in place. A key keeps it, and so its partition.
func (r *Registry) reframeBytes(to Target, framed []byte) []byte {
	if to.KeyOf != "" {
		r.warn(fmt.Sprintf("subject %.200q: keys of type bytes start with their length, which Confluent's deserializer returns as data", to.Subject),
			"decode the returned bytes as Avro; another key format or schema would move keys to other partitions")
		return framed
	}
	data, _ := cutLength(framed[headerSize:])
	return append(framed[:headerSize], data...)
}

func withLength(data []byte) []byte {
	return append(binary.AppendVarint(nil, int64(len(data))), data...)
}

func cutLength(data []byte) (_ []byte, found bool) {
	length, size := binary.Varint(data)
	if size <= 0 || length != int64(len(data)-size) {
		return data, false
	}
	return data[size:], true
}

// withoutLengths gives both forms of a value the same bytes, even if its data happens to start like a length.
func withoutLengths(data []byte) []byte {
	for found := true; found; {
		data, found = cutLength(data)
	}
	return data
}
