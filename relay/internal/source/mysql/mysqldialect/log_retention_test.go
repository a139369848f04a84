package mysqldialect

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/db"
)

func TestLogRetention_ReadsTheSettingThatTheServerObeys(t *testing.T) {
	const rds, denied = "/rdsdbbin/mysql-8.4.4.R1/", "denied"
	for _, c := range []struct{ basedir, seconds, purge, hours, problem, note string }{
		{basedir: "/usr/", seconds: "2592000", note: "720 hours (binlog_expire_logs_seconds)"},
		{basedir: "/usr/", seconds: "1800", problem: "0.5 hours"},
		{basedir: "/usr/", seconds: "1800", purge: "OFF", note: "does not expire"},
		{basedir: "/usr/", seconds: "0", note: "does not expire"},
		{basedir: rds, seconds: "2592000", problem: "rds_set_configuration('binlog retention hours', 168)"},
		{basedir: rds, seconds: "2592000", hours: "2", problem: "2 hours (binlog retention hours)"},
		{basedir: rds, seconds: "60", hours: "168", note: "168 hours (binlog retention hours)"},
		{basedir: rds, seconds: "2592000", hours: denied, note: "binlog retention hours is set, which this user cannot check"},
	} {
		row := func(values ...string) (r db.Row) {
			r = make(db.Row, len(values))
			for i, v := range values {
				r[i].String, r[i].Valid = v, v != ""
			}
			return r
		}
		problems, notes, err := mysql{}.LogRetention(t.Context(), func(_ context.Context, query string, _ ...any) ([]db.Row, error) {
			switch {
			case strings.HasPrefix(query, "SHOW"):
				return []db.Row{row("basedir", c.basedir), row("binlog_expire_logs_seconds", c.seconds), row("binlog_expire_logs_auto_purge", c.purge)}, nil
			case c.hours == denied:
				return nil, errors.New("SELECT command denied")
			}
			return []db.Row{row(c.hours)}, nil
		})
		require.NoError(t, err)
		require.Equal(t, 1, len(problems)+len(notes), c)
		require.Contains(t, fmt.Sprint(problems), c.problem)
		require.Contains(t, fmt.Sprint(notes), c.note)
	}
}
