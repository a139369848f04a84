package services

import (
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

var dumpClasses sync.Once

// chainCommand starts Spring from an archive of its classes, because a chain spends most of its time on its ten starts.
// Java can archive only the classes of an extracted jar.
func chainCommand(t testing.TB, language string) []string {
	line := command(t, language, next)
	if !isSpring(language) {
		return line
	}
	jar, dir := slices.Index(line, "-jar")+1, filepath.Join(buildDir, "extracted")
	packed, archive := line[jar], filepath.Join(dir, "classes.jsa")
	line[jar] = filepath.Join(dir, filepath.Base(packed))
	dumpClasses.Do(func() {
		w := newWorld(t, language, "mysql")
		w.output(exec.Command("java", "-Djarmode=tools", "-jar", packed, "extract", "--destination", dir))
		w.create()
		replica := w.join(func() *process {
			return w.launchLine(slices.Insert(slices.Clone(line), 1, "-XX:ArchiveClassesAtExit="+archive))
		})
		w.produce(w.alone("ItemOrdered"), 0)
		w.awaitBooked(1)
		replica.signaled = true
		require.NoError(t, replica.Signal(syscall.SIGTERM))
		w.await("the archive", replica.Exited)
	})
	return slices.Insert(line, 1, "-XX:SharedArchiveFile="+archive)
}
