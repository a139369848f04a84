package services

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const checkout = "../../../.."

var (
	buildDir      string
	otherExamples = os.Getenv("POSTRIDER_TEST_EXAMPLES")
	examples      = cmp.Or(otherExamples, checkout+"/examples")
)

func TestMain(m *testing.M) {
	var err error
	if buildDir, err = os.MkdirTemp("", "postrider-services"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(buildDir)
	m.Run()
}

// built returns the path of a file in the build directory. On first use it runs the script that makes the file.
func built(file, runtime, script string) func(testing.TB) string {
	run := func(script string) error {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Env = append(os.Environ(), "OUT="+buildDir, "EXAMPLES="+examples)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		return nil
	}
	missing := sync.OnceValue(func() error { return run(runtime) })
	build := sync.OnceValue(func() error { return run(script) })
	return func(t testing.TB) string {
		t.Helper()
		if missing() != nil && os.Getenv("CI") != "true" {
			t.Skipf("needs a runtime: %v", missing())
		}
		require.NoError(t, build())
		return filepath.Join(buildDir, file)
	}
}

var postrider = built("postrider", "command -v go", `
	if [ -n "$POSTRIDER_TEST_BINARY" ]; then exec ln -s "$POSTRIDER_TEST_BINARY" "$OUT/postrider"; fi
	go build -ldflags=-w -o "$OUT/postrider" ../../../cmd/postrider`)

var python = built("venv/bin/python", `python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))'`, `
	python3 -m venv "$OUT/venv"
	"$OUT/venv/bin/pip" install --quiet --no-compile -r "$EXAMPLES/sqlalchemy/requirements.txt" -r testdata/python/requirements.txt
	[ -f "$EXAMPLES/sqlalchemy/postrider.py" ] || "$OUT/venv/bin/pip" install --quiet --no-compile "$EXAMPLES/../sdk/python"`)

var pythonWithMySQLClient = built("venv/bin/python", "pkg-config --exists libmariadb",
	`"$OUT/venv/bin/pip" install --quiet "$(grep ^mysqlclient `+checkout+`/sdk/python/requirements-compiled.txt)"`)

func djangoPython(t testing.TB) string {
	python(t)
	return pythonWithMySQLClient(t)
}

// springShop builds the shop on a generation of Boot, or as it is in the release of a commit.
func springShop(kind string) func(testing.TB) string {
	return built(kind+"/shop/target/shop.jar", "command -v mvn && command -v javac", "sh testdata/spring/build.sh "+kind)
}

var springJars = map[string]func(testing.TB) string{
	"spring": springShop("boot4"), "spring3": springShop("boot3"), "spring-peer": springShop("boot4-peer"),
}

func isSpring(language string) bool { return springJars[language] != nil }

var goService = built("service", "command -v go", `go build -ldflags=-w -o "$OUT/service" testdata/go/*.go`)

// releasedGoShop builds the same shop with the library of a release.
func releasedGoShop(commit string) func(testing.TB) string {
	return built(commit+"-service", "command -v go",
		fmt.Sprintf(`go -C "$(%s/dev/released %s)/relay" build -ldflags=-w -o "$OUT/%[2]s-service" "$PWD"/testdata/go/*.go`, checkout, commit))
}

// variant is what a replica runs.
type variant int

const (
	current   variant = iota // This is the shop as it ships.
	next                     // It also has the handlers in testdata.
	impatient                // It is next, with both retry limits at shortLimit.
)

const shortLimit = 4 * time.Second

// command returns the command line of a replica.
func command(t testing.TB, language string, v variant) []string {
	t.Helper()
	if otherExamples != "" {
		v = current
	}
	seconds := fmt.Sprint(shortLimit.Seconds())
	args := map[variant][]string{next: {"next"}, impatient: {"next", seconds}}[v]
	if language == "go" {
		return append([]string{goService(t)}, args...)
	}
	if language == "async" {
		return append([]string{python(t), "testdata/python/async_shop.py"}, args...)
	}
	if language == "django" {
		return append([]string{djangoPython(t), "testdata/python/django_shop.py"}, args...)
	}
	if language == "python" {
		return append([]string{python(t)}, map[variant][]string{
			current:   {"-m", "shop"},
			next:      {"testdata/python/next_shop.py"},
			impatient: {"testdata/python/next_shop.py", seconds},
		}[v]...)
	}
	return append(java(t, springJars[language](t)), map[variant][]string{
		next:      {"--spring.profiles.active=next"},
		impatient: {"--spring.profiles.active=next", "--postrider.retry-for=" + seconds + "s", "--postrider.unknown-type-for=" + seconds + "s"},
	}[v]...)
}

func java(t testing.TB, jar string) []string {
	line := []string{"java", "-Xmx256m", "-XX:+UseSerialGC"}
	if _, timed := t.(*testing.B); !timed { // The optimizing compiler doubles the cost of a start, and verifying adds to it.
		line = append(line, "-XX:TieredStopAtLevel=1", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote")
	}
	return append(line, "-jar", jar)
}
