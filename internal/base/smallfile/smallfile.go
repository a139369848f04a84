// Package smallfile reads the files that users write: settings, keys, tokens and certificates. A path may name a huge
// file or a device by mistake, and an editor may have saved the text with a byte order mark.
package smallfile

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const maxBytes = 8 << 20

// Text removes a byte order mark, and converts to UTF-8 if the mark says UTF-16. Without one, it changes nothing.
func Text(r io.Reader) io.Reader { return transform.NewReader(r, unicode.BOMOverride(transform.Nop)) }

// Read returns the Text of a file of at most 8 MiB.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	data, err := io.ReadAll(io.LimitReader(Text(f), maxBytes+1))
	if len(data) > maxBytes {
		return nil, &os.PathError{Op: "read", Path: path, Err: fmt.Errorf("larger than %d MiB", maxBytes>>20)}
	}
	return data, err
}
