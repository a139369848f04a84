package services

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// Both articles' tables have a JSON payload, where the default is binary.
func jsonPayload(w *world) {
	w.setUp("--payload", "json")
	w.expect(w.start(current).order("first"))
	w.settle()
}

func TestPythonModule_AcceptsOrdinaryUseAndRefusesMistakes(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	postgres, mysql := newWorld(t, "python", "postgres"), newWorld(t, "python", "mysql")
	postgres.createDatabase()
	postgres.postrider("schema", "apply")
	mysql.createDatabase()
	cmd := exec.Command(python(t), "testdata/python/test_module.py")
	cmd.Env = []string{"PYTHONPATH=" + examples + "/sqlalchemy", "DATABASE_URL=" + postgres.serviceURL(), "MYSQL_URL=" + mysql.serviceURL()}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
