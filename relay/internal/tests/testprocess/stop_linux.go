package testprocess

import (
	"os"
	"syscall"
)

// awaitStop waits until a SIGSTOP has frozen every thread. On a busy machine, they can go on working for some milliseconds.
func awaitStop(p *os.Process, sent os.Signal) {
	const byPID, stoppedOrExited = 1, syscall.WSTOPPED | syscall.WEXITED | syscall.WNOWAIT // WNOWAIT leaves the exit code to Cmd.Wait.
	for again := sent == syscall.SIGSTOP; again; {
		_, _, errno := syscall.Syscall6(syscall.SYS_WAITID, byPID, uintptr(p.Pid), 0, stoppedOrExited, 0, 0)
		again = errno == syscall.EINTR
	}
}
