package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func daysAgo(days int) string {
	return time.Now().UTC().AddDate(0, 0, -days).Format("'2006-01-02 15:04:05'")
}

// asked returns the questions of config init, which must write nothing.
func (r *rig) asked(args ...string) string {
	r.t.Helper()
	_, stderr, code := r.run(append([]string{"config", "init", "postrider.yaml", "--from-table", r.table}, args...)...)
	require.Equal(r.t, 2, code, stderr)
	require.NoFileExists(r.t, filepath.Join(r.dir, "postrider.yaml"))
	return stderr
}

// initAndRun returns the values that the generated configuration publishes.
func (r *rig) initAndRun(args ...string) (values []string) {
	r.t.Helper()
	r.initFromTable("postrider.yaml", r.table, args...)
	r.set("config", "postrider.yaml")
	r.drainLog()
	for _, record := range r.records() {
		values = append(values, string(record.Value))
	}
	return values
}

func TestFromTable_YearsOfHistoryStayUnpublishedAndKept(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.table = "outbox"
		r.exec("CREATE TABLE outbox (id INT PRIMARY KEY, msg_key VARCHAR(9), payload TEXT, broker VARCHAR(9), status VARCHAR(9) DEFAULT 'NEW', created_at TIMESTAMP NULL)")
		for i, row := range []struct {
			broker, status string
			age            int
		}{{"kafka", "NEW", 2000}, {"kafka", "SENT", 1500}, {"kafka", "FAILED", 1000}, {"kafka", "SENDING", 500}, {"kafka", "SENT", 2}, {"sns", "NEW", 1}, {"kafka", "NEW", 0}} {
			r.exec(fmt.Sprintf(`INSERT INTO outbox VALUES (%d, 'k', '{"n":%[1]d}', '%s', '%s', %s)`, i, row.broker, row.status, daysAgo(row.age)))
		}
		require.Contains(t, r.asked(), "--set 'outbox.where={broker: [kafka]}'")
		answers := []string{"--set", "outbox.where={broker: [kafka]}"}
		questions := r.asked(answers...)
		require.Contains(t, questions, "--set outbox.states.dead=-")
		r.exec(regexp.MustCompile(`UPDATE .*`).FindString(questions))

		require.Equal(t, []string{`{"n":6}`}, r.initAndRun(append(answers, "--set", "outbox.states.dead=-")...))
		require.Equal(t, []int{7, 1}, []int{r.count("TRUE"), r.count("status = 'NEW' AND broker = 'sns'")})
	})
}

func TestFromTable_AsksAboutATableThatIsReadFromTheLog(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.table = "outbox"
	r.exec(`CREATE TABLE outbox (id serial PRIMARY KEY, payload text, processed boolean DEFAULT false);
		CREATE PUBLICATION connector FOR TABLE outbox; INSERT INTO outbox (payload) VALUES ('{}')`)
	require.Contains(t, r.asked(), "publication connector")
	require.Equal(t, []string{"{}"}, r.initAndRun("--confirm-pending"))
}

func TestMarkerInTheKey_VerifyFindsNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flags []string
		id    string
	}{
		"inferred":     {nil, "7"},
		"hand-written": {[]string{"--set", "outbox.columns.event_id=id, published"}, "7:false"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.table = "outbox"
			r.exec(`CREATE TABLE outbox (id bigserial, payload text, published boolean NOT NULL DEFAULT false, created_at timestamptz DEFAULT now(),
					PRIMARY KEY (id, published)) PARTITION BY LIST (published);
				CREATE TABLE unsent PARTITION OF outbox FOR VALUES IN (false); CREATE TABLE sent PARTITION OF outbox FOR VALUES IN (true);
				INSERT INTO outbox (id, payload) VALUES (7, '{}')`)
			require.Len(t, r.initAndRun(append(c.flags, "--set", "outbox.event_id_prefix=shop-")...), 1)
			require.Equal(t, "shop-"+c.id, header(r.records()[0], "event_id"))
			require.EqualValues(t, 1, r.verifyReport(0).Checked)
			r.ok("events", "show", "shop-"+c.id)
		})
	}
}
