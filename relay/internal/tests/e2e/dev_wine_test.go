package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// underWine writes the command $1/postrider, which runs the Windows binary. Go needs a DLL that Wine 8 lacks, so this builds one
// whose only function forwards to its older equivalent.
const underWine = `
GOOS=windows GOARCH=amd64 CGO_ENABLED=0 go build -ldflags=-w -o "$1/postrider.exe" ./relay/cmd/postrider
cd "$1"
export WINEPREFIX="$1/prefix" WINEDEBUG=-all
wineboot --init
printf 'EXPORTS\nProcessPrng = advapi32.SystemFunction036\n' >random.def
x86_64-w64-mingw32-as -o empty.o </dev/null
x86_64-w64-mingw32-ld --shared -e 0 -o prefix/drive_c/windows/system32/bcryptprimitives.dll empty.o random.def
printf '#!/bin/sh\nWINEPREFIX="%s" WINEDEBUG=-all exec wine "%s/postrider.exe" "$@"\n' "$WINEPREFIX" "$1" >postrider
chmod +x postrider
wineserver --wait
wineserver --persistent >/dev/null 2>&1 # Otherwise the first command would start it, and share its output with it for good.
wineboot >/dev/null 2>&1`

func TestDev_RunsOnWindowsAndAsksNothingAfterAKill(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	if _, err := exec.LookPath("wine"); runtime.GOARCH != "amd64" || err != nil && os.Getenv("CI") != "true" {
		t.Skip("needs wine and MinGW's binutils, on amd64")
	}
	dir := t.TempDir()
	t.Cleanup(func() {
		_ = script(`WINEPREFIX="$1/prefix" wineserver --kill; WINEPREFIX="$1/prefix" wineserver --wait`, dir)
	})
	require.NoError(t, script(underWine, dir))
	windows := func() (string, error) { return filepath.Join(dir, "postrider"), nil }

	r := newRig(t, onPostgres)
	own := r.startBinary(windows, r.devArgs()...)
	own.awaitOutput(`(?s)in memory.*Commands +\S+ -c \.postrider/postrider\.yaml status.*Ctrl-C`)
	own.Kill()
	for range 2 {
		p := r.startBinary(windows, r.devArgs("--database-url", r.url)...)
		p.awaitOutput("Ctrl-C")
		remembered := func() string {
			text, err := os.ReadFile(filepath.Join(r.dir, ".postrider/databases.json"))
			require.NoError(t, err)
			return string(text)
		}
		before := remembered()
		r.insert(1, 1)
		p.awaitOutput("published OrderCreated")
		r.await("the sent row to be recorded", func() bool { return remembered() != before })
		p.Kill()
	}
}
