package e2e

import (
	"crypto/rand"
	"database/sql"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

var printedCommand = regexp.MustCompile(`: postrider (?:--set \S+ )*([a-z]+ [a-z]+(?: --[a-z-]+)*)`)

// drainAfterMove runs a relay. If that is refused, it runs the first command that the error prints, and returns it.
func (r *rig) drainAfterMove(args ...string) (command string) {
	r.t.Helper()
	drain := append([]string{"run", "--until-drained"}, args...)
	_, log, code := r.run(drain...)
	if code == 0 {
		return ""
	}
	require.Equal(r.t, 5, code, log)
	command = r.runPrinted(log)
	r.ok(drain...)
	return command
}

// runPrinted runs the first command in the error that ends a log.
func (r *rig) runPrinted(log string) string {
	r.t.Helper()
	printed := printedCommand.FindStringSubmatch(log[strings.LastIndex(log, "\npostrider: ")+1:])
	require.NotNil(r.t, printed, log)
	r.ok(append(strings.Fields(printed[1]), "--yes")...)
	return printed[1]
}

// at returns a rig with the same settings on another database.
func (r *rig) at(database string) *rig {
	other := *r
	other.env, other.url, other.db = slices.Clone(r.env), database, testdb.Open(r.t, database)
	other.set("database.url", database)
	return &other
}

// database returns the URL of another database on the server, which is dropped with the test, and a connection outside it.
func (r *rig) database(name string) (database string, server *sql.DB) {
	server = testdb.Open(r.t, address(r.t, r.server))
	server.SetMaxIdleConns(0)
	r.t.Cleanup(func() {
		drop := "DROP DATABASE IF EXISTS " + name
		if r.isPostgres() {
			drop += " WITH (FORCE)"
		}
		server.Exec(drop)
	})
	u, err := url.Parse(r.url)
	require.NoError(r.t, err)
	u.Path = "/" + name
	return u.String(), server
}

// transferDatabase copies or renames the rig's database, which no relay may be using, and returns a rig on the result.
func (r *rig) transferDatabase(name string, rename bool) *rig {
	r.t.Helper()
	from := r.url[strings.LastIndex(r.url, "/")+1:]
	from, _, _ = strings.Cut(from, "?")
	to, server := r.database(name)
	var statements []string
	switch {
	case r.isPostgres() && rename:
		statements = []string{"ALTER DATABASE " + from + " RENAME TO " + name}
	case r.isPostgres():
		statements = []string{"CREATE DATABASE " + name + " TEMPLATE " + from}
	case rename:
		statements = []string{"CREATE DATABASE " + name}
		for _, table := range r.column("SHOW TABLES") {
			statements = append(statements, "RENAME TABLE "+from+"."+table+" TO "+name+"."+table)
		}
	default:
		statements = append([]string{"CREATE DATABASE " + name}, r.copyTables(name)...)
	}
	r.db.SetMaxIdleConns(0) // PostgreSQL waits for the database's sessions to end.
	for _, statement := range statements {
		_, err := server.Exec(statement)
		require.NoError(r.t, err, statement)
	}
	return r.at(to)
}

// copyTables returns the statements that copy the rig's MySQL tables to another database, one by one as a dump does.
func (r *rig) copyTables(to string) (statements []string) {
	from := r.column("SELECT DATABASE()")[0]
	for _, table := range r.column("SHOW TABLES") {
		source, target := from+"."+table, to+"."+table
		columns := strings.Join(r.column("SELECT column_name FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = '"+
			table+"' AND COALESCE(generation_expression, '') = ''"), ", ")
		statements = append(statements, "CREATE TABLE "+target+" LIKE "+source, "INSERT INTO "+target+" ("+columns+") SELECT "+columns+" FROM "+source)
	}
	return statements
}

func (r *rig) column(query string) (values []string) {
	rows, err := r.db.Query(query)
	require.NoError(r.t, err)
	defer rows.Close()
	for rows.Next() {
		var value string
		require.NoError(r.t, rows.Scan(&value))
		values = append(values, value)
	}
	require.NoError(r.t, rows.Err())
	return values
}

// expireOffsets deletes the relays' group, as Kafka does once it has been empty for a week.
func (r *rig) expireOffsets() {
	r.t.Helper()
	r.await("the group to be empty", func() bool {
		_, err := r.admin.DeleteGroup(r.t.Context(), r.name+".postrider")
		return err == nil
	})
}

// rewindOffsets does what kafka-consumer-groups.sh --reset-offsets --to-earliest does.
func (r *rig) rewindOffsets() {
	r.t.Helper()
	name := r.name + ".postrider"
	earliest, err := r.admin.ListStartOffsets(r.t.Context(), name)
	require.NoError(r.t, err)
	require.NotEmpty(r.t, earliest[name])
	require.NoError(r.t, r.admin.CommitAllOffsets(r.t.Context(), name, earliest.Offsets()))
}

// forgetOutbox leaves Kafka as a new cluster is after only the events' topics were mirrored to it.
func (r *rig) forgetOutbox() {
	r.t.Helper()
	r.expireOffsets()
	_, err := r.admin.DeleteTopic(r.t.Context(), r.name+".postrider")
	require.NoError(r.t, err)
	r.await("the control topic to be gone", func() bool {
		admin := kadm.NewClient(r.kafkaClient()) // The rig's client caches metadata.
		defer admin.Close()
		topics, err := admin.ListTopics(r.t.Context())
		return err == nil && !topics.Has(r.name+".postrider")
	})
}

// secondCluster starts a broker that no other test uses, and returns its address.
func (r *rig) secondCluster() string {
	if os.Geteuid() != 0 {
		r.t.Skip("dev/servers needs root")
	}
	instance := "kafka-" + strings.ToLower(rand.Text()[:8])
	servers := func(command string) string {
		cmd := exec.Command(checkout+"/dev/servers", command, "kafka")
		cmd.Env = append(os.Environ(), "POSTRIDER_DEV_INSTANCE="+instance, "POSTRIDER_DEV_PORT_OFFSET=")
		out, err := cmd.CombinedOutput()
		require.NoError(r.t, err, "%s", out)
		return string(out)
	}
	r.t.Cleanup(func() {
		servers("kill")
		servers("wipe")
		require.NoError(r.t, os.RemoveAll(filepath.Join(devDir(), "instances", instance)))
	})
	servers("up")
	return regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(servers("env"))
}

// copyData replaces one directory of a pair's instance with a copy of another, as a disk snapshot does.
func (r *pair) copyData(from, to string) {
	r.t.Helper()
	dir := filepath.Join(devDir(), "instances", r.instance)
	require.NoError(r.t, os.RemoveAll(filepath.Join(dir, to)))
	out, err := exec.Command("cp", "-a", filepath.Join(dir, from), filepath.Join(dir, to)).CombinedOutput()
	require.NoError(r.t, err, "%s", out)
}

// restartPrimary does something while the primary is down. It then commits without its standby.
func (r *pair) restartPrimary(whileDown func()) {
	r.servers("down", "a")
	whileDown()
	r.servers("up", "a")
	r.db = testdb.Open(r.t, r.a.String())
	if !r.isPostgres() {
		r.exec("SET GLOBAL rpl_semi_sync_" + map[string]string{onMySQL: "source", onMariaDB: "master"}[r.server] + "_enabled = 0")
	}
}
