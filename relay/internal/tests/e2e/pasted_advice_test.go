package e2e

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const adviceFile = "my relay.yaml"

// configureByFile moves the servers' addresses from the environment to adviceFile.
func (r *rig) configureByFile() {
	r.env = slices.DeleteFunc(r.env, func(entry string) bool {
		return strings.HasPrefix(entry, "POSTRIDER_DATABASE_URL=") || strings.HasPrefix(entry, "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=")
	})
	text := "database:\n  url: " + r.url + "\nkafka:\n  bootstrap.servers: " + r.brokers + "\n"
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, adviceFile), []byte(text), 0o600))
}

// pasteCommand runs the first command in printed that contains verb in a shell, with more arguments if any.
func (r *rig) pasteCommand(printed, verb, more string) {
	r.t.Helper()
	command := regexp.MustCompile(`postrider [^:\n]*?` + verb + `( ('[^']*'|[^\s,)"])+)*`).FindString(printed)
	require.NotEmpty(r.t, command, printed)
	binary, err := current()
	require.NoError(r.t, err)
	shell := exec.CommandContext(r.t.Context(), "sh", "-c", `postrider() { "$0" "$@"; }; `+command+" "+more, binary)
	shell.Env, shell.Dir = r.env, r.dir
	out, err := shell.CombinedOutput()
	require.NoError(r.t, err, "%s\n%s", command, out)
}

// pasteSQL gives each printed line that has a statement, whole, to the database's own client.
func (r *rig) pasteSQL(printed string) {
	r.t.Helper()
	lines := regexp.MustCompile(`(?m)^.*\b(GRANT|ALTER|CREATE) .*$`).FindAllString(printed, -1)
	require.NotEmpty(r.t, lines, printed)
	client := exec.CommandContext(r.t.Context(), "psql", "-X", "-v", "ON_ERROR_STOP=1", r.url)
	if !r.isPostgres() {
		u, err := url.Parse(r.url)
		require.NoError(r.t, err)
		password, _ := u.User.Password()
		client = exec.CommandContext(r.t.Context(), "mysql", "--no-defaults", "--protocol=tcp", "-h", u.Hostname(), "-P", u.Port(),
			"-u", u.User.Username(), "--password="+password, r.name)
	}
	needRuntime(r.t, client.Args[0], client.Err)
	// The last statement runs only if those before it have ended.
	client.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\nSELECT 1;\n")
	out, err := client.CombinedOutput()
	require.NoError(r.t, err, "%s\n%s", printed, out)
}

func TestPastedAdvice_CreatesTheTablesAndRetriesAnEvent(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.exec("CREATE TABLE orders (id INTEGER)")
	r.configureByFile()
	_, stderr, _ := r.run("schema", "apply")
	require.Contains(t, stderr, "-c FILE or POSTRIDER_CONFIG")
	_, stderr, _ = r.run("run", "-c", adviceFile)
	r.pasteCommand(stderr, "schema apply", "")

	r.set("kafka.max.request.size", "2000")
	r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('-e $(1)', 'Order', 'k', 'T', ?)`,
		`"`+strings.Repeat("x", 4000)+`"`)
	for _, source := range [][]string{nil, {"events", "show", "--", "-e $(1)"}, {"trace", "--", "-e $(1)"}} {
		_, printed, _ := r.run("run", "-c", adviceFile, "--until-drained")
		require.Equal(t, 1, r.count("status = 'DEAD' AND last_error NOT LIKE '%yaml%'"))
		if source != nil {
			printed = r.ok(append([]string{"-c", adviceFile}, source...)...)
		}
		r.pasteCommand(printed, "events retry", "")
		require.Zero(t, r.count("status = 'DEAD'"))
	}
}

func TestPastedAdvice_ATimeoutNamesTheMissingTopic(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	r := newRig(t, onSQLite)
	r.ownTable()
	r.set("topic", r.name+"_missing")
	r.insert(1, 1)
	_, stderr, code := r.run("run", "--until-drained", "--timeout", "20s")
	require.Equal(t, 1, code)
	_, last, _ := strings.Cut(stderr, "\npostrider: ")
	require.Contains(t, last, "kafka-topics.sh --bootstrap-server "+r.brokers+" --create --topic '"+r.name+"_missing'")
	require.NotContains(t, last, "raise --timeout")
	require.NotContains(t, last, "EVENT_ID")
}

func TestPastedAdvice_MovesAPolledOutboxToLogOnly(t *testing.T) {
	t.Parallel()
	for name, snapshot := range map[string][]string{"default": nil, "snapshot": {"--set", "relay.snapshot=initial"}} {
		t.Run(name, func(t *testing.T) {
			onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
				tier.Full(t)
				r.dropSlotsAtEnd()
				r.ownTable()
				want := r.insert(1, 1)
				r.drainLog()
				want = followedBy(want, r.insert(1, 1))
				r.configureByFile()
				run := append([]string{"run", "--until-drained", "-c", adviceFile, "--set", "relay.source=tail", "--set", "relay.after_send=leave"}, snapshot...)
				_, stderr, _ := r.run(run...)
				r.pasteCommand(regexp.MustCompile(`\n  .*`).FindString(stderr), "mode apply", "--yes")
				r.ok(run...)
				require.Equal(t, want, r.published())
			})
		})
	}
}

func TestPastedAdvice_GrantsEveryMissingPrivilegeAtOnce(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"mark", "delete", "leave"} {
		for _, command := range []string{"doctor", "run --until-drained"} {
			t.Run(mode+"/"+command, func(t *testing.T) {
				onlyOn(t, []string{onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
					if r.set("relay.after_send", mode); mode == "leave" {
						tier.Full(t)
						r.set("relay.source", "tail")
						r.set("relay.snapshot", "initial")
					}
					r.ownTable()
					want := r.insert(1, 1)
					account := r.unprivilegedUser()
					if r.dropSlotsAtEnd(); mode == "leave" && !r.isPostgres() { // or it could not connect to the database
						r.exec("GRANT SELECT ON outbox_events TO " + account)
					}
					stdout, stderr, code := r.run(strings.Fields(command)...)
					require.NotZero(t, code)
					_, refusal, _ := strings.Cut("\n"+stderr, "\npostrider: ")
					r.pasteSQL(stdout + refusal)
					r.drainLog()
					require.Equal(t, want, r.published())
				})
			})
		}
	}
}

func TestPastedAdvice_LetsAnAdministratorCreateTheMissingTables(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ tables, command string }{
		{"parked", "doctor"}, {"parked", "run --until-drained"}, {"companion", "run --until-drained"},
	} {
		t.Run(c.tables+"/"+c.command, func(t *testing.T) {
			onlyOn(t, []string{onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
				tier.Full(t)
				r.ownTable()
				want := r.insert(1, 1)
				admin := r.administrator("admin-pw")
				account := r.unprivilegedUser()
				if c.tables == "companion" {
					r.set("record.timestamp", "created_at")
					r.grant("SELECT, UPDATE", "outbox_events", account)
				} else {
					r.set("relay.after_send", "leave")
					r.set("relay.source", "tail")
					r.set("relay.snapshot", "initial")
					if r.dropSlotsAtEnd(); !r.isPostgres() { // or it could not connect to the database
						r.exec("GRANT SELECT ON outbox_events TO " + account)
					}
				}
				stdout, stderr, code := r.run(strings.Fields(c.command)...)
				require.NotZero(t, code)
				_, refusal, _ := strings.Cut("\n"+stderr, "\npostrider: ")

				relayEnv := slices.Clone(r.env)
				require.Contains(t, stdout+refusal, "POSTRIDER_DATABASE_PASSWORD")
				r.set("database.password", "admin-pw")
				r.pasteCommand(strings.ReplaceAll(stdout+refusal, "=ADMIN", "="+admin), "schema apply", "")
				r.env = relayEnv
				_, remedies, _ := strings.Cut(stdout+refusal, "\n") // The cause may quote a statement's name.
				r.pasteSQL(remedies)
				r.drainLog()
				require.Equal(t, want, r.published())
			})
		})
	}
}

func TestPastedAdvice_DeniedSchemaApplySaysHowToConnectAsAnotherUser(t *testing.T) {
	onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		tier.Full(t)
		r.exec("CREATE TABLE orders (id integer)")
		admin := r.administrator("admin-pw")
		r.grant("SELECT", "orders", r.unprivilegedUser()) // MySQL lets only a user with some privilege connect.
		if r.isPostgres() {
			r.exec("REVOKE CREATE ON SCHEMA public FROM PUBLIC") // It is granted before PostgreSQL 15.
		}
		_, refusal, code := r.run("schema", "apply")
		require.Equal(t, 7, code, refusal)
		require.Contains(t, refusal, "add --set database.user=NAME and set POSTRIDER_DATABASE_PASSWORD")

		r.set("database.password", "admin-pw")
		r.ok("schema", "apply", "--set", "database.user="+admin)
		require.Zero(t, r.count("1 = 1"))
	})
}

// administrator creates a user who has every privilege on the rig's database.
func (r *rig) administrator(password string) (user string) {
	user = r.name + "_a"
	if r.isPostgres() {
		r.exec("CREATE ROLE " + user + " SUPERUSER LOGIN PASSWORD '" + password + "'")
		r.t.Cleanup(func() { r.exec("DROP OWNED BY " + user + "; DROP ROLE " + user) })
		return user
	}
	u, err := url.Parse(r.url)
	require.NoError(r.t, err)
	account := user + "@'" + u.Hostname() + "'"
	r.exec("CREATE USER " + account + " IDENTIFIED BY '" + password + "'")
	r.t.Cleanup(func() { r.exec("DROP USER " + account) })
	r.exec("GRANT ALL ON " + r.name + ".* TO " + account)
	return user
}

func TestPastedAdvice_DoctorNamesTheDeadEvent(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic, payload, status, last_error)
		VALUES ('e $(1)', 'Order', 'k', 'T', ?, '{}', 'DEAD', ?)`,
		r.name+"_missing", "[permanent] UNKNOWN_TOPIC_OR_PARTITION: no such topic ("+strings.Repeat("a long remedy ", 30)+")")
	report, _, _ := r.diagnose()
	require.Contains(t, report.Findings[len(report.Findings)-1].Evidence.String(), `no such topic"`, "a part of a remedy is of no use")
	fixes := r.finds("events.dead kafka.topic")
	r.pasteCommand(fixes, "events show", "")
	r.pasteCommand(strings.ReplaceAll(fixes, "--to-topic NAME", "--to-topic "+r.name), "events retry '[^']*'", "")
	r.drainLog()
	require.Equal(t, 1, r.count("status = 'SENT'"))
}
