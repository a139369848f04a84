package testprocess

import (
	"os/exec"
	"syscall"
)

// dieWithParent keeps a test binary that panics or times out from leaving the process behind.
func dieWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
