package testprocess

import (
	"os/exec"
	"syscall"
)

// DieWithParent keeps a test binary that panics or times out from leaving the process behind.
func DieWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
