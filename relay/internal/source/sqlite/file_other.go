//go:build !linux

package sqlite

import "os"

// fileID returns "", so the host name identifies the machine.
func fileID(os.FileInfo) string { return "" }
