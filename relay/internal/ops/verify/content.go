package verify

import (
	"errors"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
)

// digest stands for a record's content. Zero is a null key or value.
type digest struct{ Key, Value, Headers uint64 }

// differ names the parts in which a record differs from its row, and may explain how the value does.
type differ func(row, record *entry) (parts []string, detail string)

func digestDifferences(row, record *entry) (parts []string, _ string) {
	if row.Sum.Key != record.Sum.Key {
		parts = append(parts, "key")
	}
	if row.Sum.Value != record.Sum.Value {
		parts = append(parts, "value")
	}
	if row.Sum.Headers != record.Sum.Headers {
		parts = append(parts, "headers")
	}
	return parts, ""
}

// summarize fills in the key and value of a row or record whose ID and topic are set.
func (c *Checker) summarize(e *entry, key, value []byte) {
	if c.converter != nil && c.converter.EncodesDocuments() {
		e.Value, e.IsDocument = slices.Clone(value), c.converter.IsDocument(value)
	}
	if value = c.ignoreKeys(e.ID, value); c.converter != nil {
		var failure *event.Failure
		if key, value, failure = c.converter.Content(e.At.Topic, key, value); failure != nil {
			c.registryErr = unavailable(failure)
		}
	}
	e.Sum.Key, e.Sum.Value = hash(key), hash(value)
}

// differences is a differ that accepts any of a row's values.
func (c *Checker) differences(row, record *entry) (parts []string, detail string) {
	for _, other := range row.WithCredentials {
		if parts, _ := c.decodedDifferences(other, record); !slices.Contains(parts, "value") {
			return parts, ""
		}
	}
	return c.decodedDifferences(row, record)
}

// decodedDifferences is a differ that decodes a value under the schema that it carries.
func (c *Checker) decodedDifferences(row, record *entry) (parts []string, detail string) {
	if !row.IsDocument {
		return digestDifferences(row, record)
	}
	err := c.converter.Compare(record.Value, row.Value, row.Subject, row.Type)
	if err != nil && c.keys != nil {
		err = c.converter.Compare(c.ignoreKeys(row.ID, record.Value), c.ignoreKeys(row.ID, row.Value), row.Subject, row.Type)
	}
	decoded := entry{Sum: digest{Key: record.Sum.Key, Headers: record.Sum.Headers}}
	if failure, ok := errors.AsType[*event.Failure](err); ok {
		c.registryErr = unavailable(failure)
	} else if err != nil {
		detail = ": " + err.Error()
	} else {
		decoded.Sum.Value = row.Sum.Value
	}
	parts, _ = digestDifferences(row, &decoded)
	return parts, detail
}
