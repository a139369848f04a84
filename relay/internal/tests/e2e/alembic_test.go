package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// alembicEnv is the rest of an env.py whose models have no table of Postrider's.
const alembicEnv = `
import os

from alembic import context
from sqlalchemy import MetaData, create_engine

with create_engine(os.environ["DATABASE_URL"]).begin() as connection:
    models: MetaData = MetaData()
    context.configure(connection=connection, target_metadata=models, include_name=include_name)
    context.run_migrations()
`

func TestAlembic_TheManualsRecipeKeepsEveryTable(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	needRuntime(t, "python3, 3.11 or later, with its venv module",
		exec.Command("python3", "-c", "import ensurepip, sys; sys.exit(sys.version_info < (3, 11))").Run())
	manual, err := os.ReadFile(checkout + "/docs/reference/tables.md")
	require.NoError(t, err)
	recipe := regexp.MustCompile("(?s)```python\n(.*?)```").FindSubmatch(manual)
	require.NotNil(t, recipe)

	r := newRig(t, onPostgres)
	require.NoError(t, script(`python3 -m venv "$1/venv"
		"$1/venv/bin/pip" install -q -c examples/sqlalchemy/requirements.txt alembic==1.20.1 psycopg psycopg-binary
		cd "$1" && venv/bin/alembic init migrations`, r.dir))
	migrate := func(env string) {
		require.NoError(t, os.WriteFile(filepath.Join(r.dir, "migrations", "env.py"), []byte(env), 0o600))
		_, address, _ := strings.Cut(r.url, "://")
		require.NoError(t, script(`cd "$1"; export DATABASE_URL="postgresql+psycopg://$2"
			venv/bin/alembic revision --autogenerate; venv/bin/alembic upgrade head`, r.dir, address))
	}
	r.dropSlotsAtEnd()
	r.ok("schema", "apply", "--set=outbox.where={aggregate_type: Order}") // A filter needs a companion.
	r.useMode("log-only")
	r.drainLog()
	scheduler{logOps: logOps{r}}.write("scheduled", time.Now().Add(time.Hour))
	r.drainLog()
	const list = "SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename <> 'alembic_version' ORDER BY 1"
	tables := r.column(list)
	require.Subset(t, tables, []string{"outbox_events_postrider", "outbox_events_parked", "outbox_audit", "inbox_events"})

	migrate(string(recipe[1]) + alembicEnv)
	require.Equal(t, tables, r.column(list))
	r.drainLog()

	migrate(strings.Replace(alembicEnv, "=include_name", `=lambda name, *_: name != "outbox_events"`, 1))
	require.Equal(t, []string{"outbox_events"}, r.column(list))
	r.runPrinted(dropRig{rig: r}.refuses())
	missing, _, _ := r.run("verify")
	require.Regexp(t, `missing.*\bscheduled\b`, missing)
	r.ok("events", "replay", "scheduled", "--yes")
	r.drainLog()
	require.Equal(t, map[string][]string{"k0": {"scheduled"}}, r.published())
}
