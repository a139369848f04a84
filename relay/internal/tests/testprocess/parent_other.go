//go:build !linux

package testprocess

import "os/exec"

// dieWithParent does nothing, because only Linux can end a process with its parent.
func dieWithParent(*exec.Cmd) {}
