package sqlite

import (
	"fmt"
	"os"
	"syscall"
)

// fileID identifies a file until the machine restarts, or returns "". Containers that share a volume agree on it. A clone of
// the machine's disk has the same device and inode, but not the same boot id.
func fileID(file os.FileInfo) string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	stat, ok := file.Sys().(*syscall.Stat_t)
	if err != nil || !ok {
		return ""
	}
	return fmt.Sprintln(string(boot), stat.Dev, stat.Ino)
}
