//go:build !linux

package testprocess

import "os"

// awaitStop waits only on Linux.
func awaitStop(*os.Process, os.Signal) {}
