package archive

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// version1 must stay readable.
const version1 = `{"format":"postrider-archive","version":1,"engine":"sqlite","table":"t","columns":[{"name":"p","type":"BLOB"}]}
{"row":"1","state":"SENT","values":{"p":{"base64":"AP8="}},"storage":{"p":"blob"}}
{"row":"2","state":"DEAD","values":{"p":null}}
{"row":"18446744073709551615","state":"SENT","values":{"p":""}}
{"rows":3}
`

var oneColumn = header{Columns: []column{{Name: "p"}}}

func oneRow(payload string) source {
	return func(emit func(record) error) error {
		return emit(record{Row: "1", State: event.StateSent, Values: map[string]*value{"p": new(value(payload))}})
	}
}

func zipped(text string) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.Bytes()
}

func payloads(file []byte) (values []*value, err error) {
	_, err = decode(bytes.NewReader(file), func(r record) error { values = append(values, r.Values["p"]); return nil })
	return values, err
}

func TestReaderReturnsTheWholeFileOrAnError(t *testing.T) {
	file, want := zipped(version1), []*value{new(value("\x00\xff")), nil, new(value(""))}
	got, err := payloads(file)
	require.NoError(t, err)
	require.Equal(t, want, got)
	for i := range file {
		_, err := payloads(file[:i])
		require.Error(t, err, "cut at %d", i)
		for bit := range 8 {
			flipped := bytes.Clone(file)
			flipped[i] ^= 1 << bit
			if got, err := payloads(flipped); err == nil { // gzip has unused header bits
				require.Equal(t, want, got)
			}
		}
	}
	for _, c := range [][3]string{
		{`"version":1`, `"version":2`, "newer Postrider"}, {`"rows":3`, `"rows":4`, "expected 4"},
		{"{\"rows\":3}\n", "", "trailer is missing"}, {`{"p":null}`, `{}`, "line 3"}, {"DEAD", "NEW", "line 3"},
		{`{"p":null}`, `{"p":1}`, "line 3"}, {`{"p":null}`, `{"p":null,"q":null}`, "line 3"}, {`"AP8="`, `"!"`, "line 2"}, {`"base64"`, `"hex"`, "line 2"},
		{version1, version1 + version1, "follows the trailer"},
	} {
		_, err := payloads(zipped(strings.Replace(version1, c[0], c[1], 1)))
		require.ErrorContains(t, err, c[2])
	}
}

func FuzzReader(f *testing.F) {
	f.Add(version1)
	f.Add("\xff\u2028<\x00")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = payloads(zipped(text))
		var file bytes.Buffer
		require.NoError(t, encode(&file, oneColumn, oneRow(text)))
		got, err := payloads(file.Bytes())
		require.NoError(t, err)
		require.Equal(t, []*value{new(value(text))}, got)
	})
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestDiskFaultsFailTheWrite(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("directories are not synced")
	}
	require.ErrorIs(t, encode(fullDisk{}, oneColumn, oneRow("x")), syscall.ENOSPC)
	const syncs = 5 // two new directories, the file, its directory and the root
	for failAt := 1; failAt <= syncs; failAt++ {
		n := 0
		d := directory{filepath.Join(t.TempDir(), "new"), func(*os.File) error {
			if n++; n == failAt {
				return syscall.ENOSPC
			}
			return nil
		}}
		require.ErrorIs(t, d.write("a", oneColumn, oneRow("x")), syscall.ENOSPC)
		left, _ := os.ReadDir(filepath.Join(d.path, tempDir))
		require.Empty(t, left)
	}
	lossy := directory{t.TempDir(), func(f *os.File) error { _ = f.Truncate(30); return nil }}
	require.ErrorContains(t, lossy.write("a", oneColumn, oneRow("x")), "verify")
	require.NoError(t, walk(lossy.path, func(string, error) error { return os.ErrExist }))
}

func TestOnlyStaleTemporaryFilesAreRemoved(t *testing.T) {
	d := directory{t.TempDir(), (*os.File).Sync}
	path := func(name string) string { return filepath.Join(d.path, tempDir, name) }
	require.NoError(t, os.Mkdir(path(""), 0o700))
	for name, age := range map[string]time.Duration{tempPrefix + "old": 2 * staleAfter, tempPrefix + "new": 0, "other": 2 * staleAfter} {
		require.NoError(t, os.WriteFile(path(name), nil, 0o600))
		require.NoError(t, os.Chtimes(path(name), time.Time{}, time.Now().Add(-age)))
	}
	require.NoError(t, d.write("a", oneColumn, oneRow("x")))
	left, _ := filepath.Glob(path("*"))
	require.Equal(t, []string{path("other"), path(tempPrefix + "new")}, left)
}

// Gzip members can be concatenated, which makes a large file cheap to build.
func TestDamagedFilesAreRefusedInConstantMemory(t *testing.T) {
	head, _, _ := strings.Cut(version1, "\n")
	const row = "\n" + `{"row":"1","state":"SENT","values":{"p":`
	for name, c := range map[string]struct{ start, filler, end string }{
		"zeros":            {"", "\x00", ""},
		"endless header":   {`{"format":"`, "x", ""},
		"zeros as a row":   {head + "\n", "\x00", ""},
		"truncated value":  {head + row + `"`, "x", ""},
		"too many members": {head + row + `null`, `,"p":null`, "}}\n{\"rows\":1}\n"},
	} {
		filler := zipped(strings.Repeat(c.filler, 1<<20/len(c.filler)))
		file := slices.Concat(zipped(c.start), bytes.Repeat(filler, 64), zipped(c.end))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := payloads(file)
		runtime.ReadMemStats(&after)
		require.ErrorContains(t, err, "damaged", name)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(48<<20), name)
	}
}

func TestALargeRowIsReadWhole(t *testing.T) {
	payload := strings.Repeat(`{"a":"\\"}`, 600_000)
	var file bytes.Buffer
	require.NoError(t, encode(&file, oneColumn, oneRow(payload)))
	got, err := payloads(file.Bytes())
	require.NoError(t, err)
	require.True(t, len(got) == 1 && string(*got[0]) == payload)
}
