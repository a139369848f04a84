package e2e

import (
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestRelease_UnpackedBinaryRelaysEvents(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	dir := t.TempDir()
	r := newRig(t, onPostgres)
	require.NoError(t, script(`dev/release -o "$1" v1.2.3-rc.1 "linux/$2"
		cd "$1"; sha256sum -c postrider_1.2.3-rc.1_checksums.txt; tar -xzf ./*.tar.gz`, dir, runtime.GOARCH))
	unpacked := filepath.Join(dir, "postrider_1.2.3-rc.1_linux_"+runtime.GOARCH)
	for _, file := range []string{"LICENSE", "README.md", "CHANGELOG.md", "docs/operate/console.png", "deploy/prometheus/alerts.yaml", "sdk/python/pyproject.toml"} {
		require.FileExists(t, filepath.Join(unpacked, file))
	}
	require.NoError(t, script(`cd "$1"; python3 -m venv venv; venv/bin/pip install -q 'postrider-1.2.3+rc.1-py3-none-any.whl[sqlalchemy]'
		venv/bin/python -c 'import postrider, sqlalchemy as s; m = s.MetaData(); postrider.add_tables(m); m.create_all(s.create_engine("sqlite://"))'`, dir))
	// The manual installs the starter from its two files, or builds it in the unpacked archive.
	require.NoError(t, script(`cd "$1"; name=postrider-spring-boot-starter-1.2.3-rc.1
		grep -q '<version>1.2.3-rc.1</version>' $name.pom
		mvn -q -B -f "$2/sdk/spring" -Dmaven.test.skip package
		for jar in $name.jar "$2"/sdk/spring/target/*.jar; do
			jar -tf "$jar" | grep -Ec 'mysql/0002_inbox.sql|spring-configuration-metadata.json' | grep -qx 2
		done`, dir, unpacked))
	run := func(args ...string) string {
		p := r.startBinary(func() (string, error) { return filepath.Join(unpacked, "postrider"), nil }, args...)
		require.Zero(t, p.wait(), "exit code of %v", args)
		return p.stdout.String()
	}

	require.Regexp(t, `version +v1\.2\.3-rc\.1\nrevision +[0-9a-f]{40}`, run("version"))
	run("schema", "apply")
	want := r.insert(100, 7)
	run("run", "--until-drained")
	require.Equal(t, want, r.published())
}
