package jsonpath

import (
	"bytes"
	"fmt"
)

// Limits on payloads that are validated or rewritten.
const (
	MaxBytes = 8 << 20
	MaxDepth = 128
)

// CheckLimits rejects a document that is too large or too deeply nested. It need not be valid JSON.
func CheckLimits(document []byte) error {
	if len(document) > MaxBytes {
		return fmt.Errorf("payload has %d bytes and the limit is %d MiB", len(document), MaxBytes>>20)
	}
	if bytes.Count(document, []byte("{"))+bytes.Count(document, []byte("[")) <= MaxDepth {
		return nil
	}
	for i, depth := 0, 0; i < len(document); i++ {
		switch document[i] {
		case '"':
			i += stringEnd(document[i:]) - 1
		case '}', ']':
			depth--
		case '{', '[':
			if depth++; depth > MaxDepth {
				return fmt.Errorf("payload is nested more than %d levels deep", MaxDepth)
			}
		}
	}
	return nil
}
