package position

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
)

// ErrLoading ends a checkpoint, and counts as an outage.
var ErrLoading = errors.New("it has no primary key, as while a dump is being loaded")

// Server identifies one run of a database server, and the table of positions in it. On SQLite it is always zero.
type Server struct {
	Name     string // On PostgreSQL it is the start time, in RFC 3339.
	Started  int64  // It is in Unix seconds, and zero where Name says enough.
	Node     string // The member of a cluster that has answered.
	Table    string
	Database string // Only PostgreSQL tells a recreated one.
}

// Same allows for MySQL's start time being the difference of two rounded numbers.
func (s Server) Same(other Server) bool {
	return s.Name == other.Name && max(s.Started-other.Started, other.Started-s.Started) <= 2
}

// SameTable cannot tell across the nodes of a cluster, each of which has its own creation times.
func (s Server) SameTable(other Server) bool { return s.Table == other.Table || s.Node != other.Node }

// Server asks who has the table. Call it after Read and in the same transaction, which keeps the table from being replaced
// in between.
func (t Table) Server(ctx context.Context, db Database) (s Server, err error) {
	switch t.Dialect {
	case outbox.SQLite:
		return s, nil
	case outbox.Postgres:
		const query = `SELECT to_char(pg_postmaster_start_time() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') AS started,
			(SELECT oid::text FROM pg_database WHERE datname = current_database()) AS db, oid::text AS id FROM pg_class WHERE oid = to_regclass($1) AND (relhasindex OR relkind <> 'r')`
		err = eachRow(ctx, db, query, []any{t.Name}, func(row map[string]string) { s = Server{Name: row["started"], Table: row["id"], Database: row["db"]} })
		if err == nil && s.Table == "" { // A dump adds the key after the rows. Until then, the table looks as if a test had emptied it.
			err = ErrLoading
		}
		return s, err
	}
	if s, _, err = AskMySQL(ctx, db); err == nil {
		s.Table, err = t.created(ctx, db)
	}
	return s, err
}

// AskMySQL returns a Server without its table, and some variables of the session. It uses SHOW, because proxies refuse the
// system schemas, or stop sharing a connection once they see an @.
func AskMySQL(ctx context.Context, db Database) (s Server, variables map[string]string, err error) {
	v := map[string]string{}
	for _, query := range []string{
		"SHOW VARIABLES WHERE Variable_name IN ('wsrep_on', 'group_replication_group_name', 'server_uuid', 'server_id', 'hostname', 'port', " +
			"'autocommit', 'innodb_lock_wait_timeout')",
		"SHOW GLOBAL STATUS WHERE Variable_name IN ('Uptime', 'wsrep_cluster_state_uuid')",
		"SELECT 'now' AS Variable_name, UNIX_TIMESTAMP() AS Value",
	} {
		if err := eachRow(ctx, db, query, nil, func(row map[string]string) { v[row["Variable_name"]] = row["Value"] }); err != nil {
			return s, nil, err
		}
	}
	return mysqlServer(v), v, nil
}

func mysqlServer(v map[string]string) Server {
	node, cluster := cmp.Or(v["server_uuid"], v["server_id"]+" "+v["hostname"]+":"+v["port"]), v["group_replication_group_name"]
	if v["wsrep_on"] == "ON" {
		cluster = cmp.Or(v["wsrep_cluster_state_uuid"], cluster)
	}
	if cluster != "" {
		return Server{Name: cluster, Node: node}
	}
	now, _ := strconv.ParseInt(v["now"], 10, 64)
	uptime, err := strconv.ParseInt(v["Uptime"], 10, 64)
	if err != nil {
		return Server{Name: node}
	}
	return Server{Name: node, Started: now - uptime}
}

// created returns when MySQL made the table, in Unix seconds. SHOW gives it in the session's zone, which a handler can change.
func (t Table) created(ctx context.Context, db Database) (at string, err error) {
	parts, _ := outbox.SplitTable(t.Name)
	name, query := parts[len(parts)-1], "SHOW TABLE STATUS"
	if len(parts) > 1 {
		query += " FROM " + t.Dialect.QuoteIdent(parts[0])
	}
	err = eachRow(ctx, db, query+" LIKE '"+name+"'", nil, func(row map[string]string) {
		if strings.EqualFold(row["Name"], name) {
			at = row["Create_time"]
		}
	})
	local, unknown := time.Parse(time.DateTime, strings.Replace(at[:min(len(at), len(time.DateTime))], "T", " ", 1)) // Some drivers parse times.
	if err != nil || unknown != nil {
		return "", err
	}
	err = eachRow(ctx, db, "SELECT UNIX_TIMESTAMP('"+local.Format(time.DateTime)+"') AS created", nil, func(row map[string]string) { at = row["created"] })
	return at, err
}

// eachRow passes on a query's rows as text, by the columns' names.
func eachRow(ctx context.Context, db Database, query string, args []any, visit func(map[string]string)) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("identify the server: %w", err)
		}
	}()
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return err
	}
	values, targets := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range values {
		targets[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return err
		}
		row := map[string]string{}
		for i, name := range names {
			row[name] = values[i].String
		}
		visit(row)
	}
	return rows.Err()
}
