// Package smallfile reads keys, tokens and certificates, whose path may name a huge file or a device by mistake.
package smallfile

import (
	"fmt"
	"io"
	"os"
)

const maxBytes = 8 << 20

// Read is os.ReadFile for at most 8 MiB.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	data, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if len(data) > maxBytes {
		return nil, &os.PathError{Op: "read", Path: path, Err: fmt.Errorf("larger than %d MiB", maxBytes>>20)}
	}
	return data, err
}
