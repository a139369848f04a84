package reload

import (
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/postrider/postrider/internal/base/smallfile"
)

// pipe is what was read from a file that cannot be read twice, such as a shell's <(command).
type pipe struct {
	info    os.FileInfo
	content []byte
}

var pipes sync.Map // by path

// File returns what a file holds now, or what a pipe held when it was first read. The caller must not change it.
func File(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil || info.Mode().IsRegular() {
		return smallfile.Read(path)
	}
	if known, ok := pipes.Load(path); ok && os.SameFile(known.(pipe).info, info) {
		return known.(pipe).content, nil
	}
	content, err := smallfile.Read(path)
	if err == nil {
		pipes.Store(path, pipe{info, content})
	}
	return content, err
}

// Line returns a password or token: a file's last nonblank content, without the final line ending.
func Line(path string) (string, error) {
	return Shared[string]("credentials", path).Get(func(string) (string, error) {
		content, err := File(path)
		line := strings.TrimSuffix(strings.TrimSuffix(string(content), "\n"), "\r")
		if err == nil && strings.TrimSpace(line) == "" {
			err = fmt.Errorf("%s is empty", path)
		}
		return line, err
	})
}
