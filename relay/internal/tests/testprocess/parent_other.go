//go:build !linux

package testprocess

import "os/exec"

// DieWithParent does nothing, because only Linux can end a process with its parent.
func DieWithParent(*exec.Cmd) {}
