package mysql

import (
	"cmp"
	"context"
	"crypto/tls"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/primary"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// OpenLogTable describes a table to the relay's binlog reader.
func OpenLogTable(ctx context.Context, url string, table event.Table) (_ *sqlstore.LogTable, err error) {
	c, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	defer func() {
		if ctx.Err() == nil {
			err = nameLogin(setup(err, c), url)
			if user := adviseGrant(err, []string{"SELECT"}, table.Name); user != "" {
				diagnosis.As(err).Fix = diagnosis.As(err).Fix.Say("\nto read the binlog, which holds the changes of every database: ").
					SQL("GRANT REPLICATION CLIENT, REPLICATION SLAVE ON *.* TO " + user)
			}
		}
	}()
	s, err := probe(ctx, c)
	if err != nil {
		return nil, err
	}
	s.configure(c, event.StoreOptions{Relay: "binlog"}, 30*time.Second)
	if err := s.zone(ctx, c, table); err != nil {
		return nil, err
	}
	l, err := newLogLayout(ctx, c, s, table)
	if err != nil {
		return nil, err
	}
	if created, _ := l.catalog.column(l.mapping.Columns.CreatedAt); created.utc && table.TimeZone == "" {
		c.Params["time_zone"] = "'+00:00'"
	}
	db, err := open(c)
	if err != nil {
		return nil, err
	}
	t := &sqlstore.LogTable{
		DB: db, MariaDB: s.mariadb, Account: s.user,
		Net: c.Net, Addr: c.Addr, ConnectTimeout: c.Timeout, TLSOptional: c.TLSConfig == "preferred",
		Dial: func(ctx context.Context) (net.Conn, error) {
			host, err := primary.Of(url).Host(ctx, c.Timeout)
			if err != nil {
				return nil, err
			}
			return primary.Of(url).Dial(ctx, &net.Dialer{Timeout: c.Timeout}, c.Net, host)
		},
		Credentials: func() (string, string, *tls.Config) {
			current := c.Clone()
			_ = aim(context.WithoutCancel(ctx), current, url) // Dial reports a missing primary
			return current.User, current.Passwd, replicationTLS(current)
		},
		Schema: l.catalog.schema, Name: l.catalog.name, Quoted: l.table, Types: map[string]string{},
		Mapping: l.mapping, Warnings: l.mapping.IDWarnings(),
		SnapshotOf: func(ctx context.Context, scope sqlstore.Scope, opened func() error, each func(*event.Event) error) error {
			return l.snapshot(ctx, snapshotConfig(c, s, scope.Limit), l.snapshotQuery(scope), opened, each)
		},
		Demoted: func(ctx context.Context) (bool, error) {
			if err := onPrimary(ctx, db); !errors.Is(err, errDemoted) {
				return false, err
			}
			return true, nil
		},
	}
	t.Snapshot = func(ctx context.Context, opened func() error, each func(*event.Event) error) error {
		return t.SnapshotOf(ctx, sqlstore.Scope{}, opened, each)
	}
	for _, column := range l.catalog.columns {
		t.Types[column.Name] = column.FullType
	}
	return t, nil
}

// replicationTLS spells out the modes that the SQL driver knows by name.
func replicationTLS(c *driver.Config) *tls.Config {
	if c.TLS != nil || c.TLSConfig == "false" {
		return c.TLS
	}
	host, _, _ := net.SplitHostPort(c.Addr)
	return &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host, InsecureSkipVerify: c.TLSConfig != "true"} //nolint:gosec // as the URL says
}

// logLayout omits what only polling needs: an integer id, a status and write access.
type logLayout struct {
	layout
	mapping *mapping.Log
}

func newLogLayout(ctx context.Context, c *driver.Config, s server, table event.Table) (*logLayout, error) {
	db, err := open(c)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	l := new(logLayout)
	if l.catalog, err = readCatalog(ctx, db, s, table.Name); err != nil {
		return nil, sqlstore.Renamed(err)
	}
	l.table = l.catalog.table()
	names := l.catalog.names()
	names.Hidden = func(name string) error {
		if n := number(readable(ctx, db, "SELECT "+ident(name)+" FROM "+l.table+" LIMIT 0")); n != errNoColumnRight && n != errNoTableRight {
			return nil
		}
		return l.catalog.right(s, fmt.Sprintf("user %s lacks the SELECT privilege on column %q", s.user, name), "SELECT, UPDATE", nil)
	}
	if l.mapping, err = mapping.ResolveLog(table, names); err != nil {
		return nil, err
	}
	l.mapping.IgnoresCase = func(name string) bool {
		c, _ := l.catalog.column(name)
		return c.anyCase || c.Name == l.cols.Status || c.Type == "uuid" || l.isUUID(name)
	}
	l.cols = l.mapping.Columns
	l.cols.CreatedAt, l.cols.NextRetryAt = "", "" // see timeMicros
	l.cols.SentAt = ""                            // any type can be NULL
	return l, l.checkDecodable()
}

// checkDecodable refuses the types that the binlog does not show as a poller reads them.
func (l *logLayout) checkDecodable() error {
	body := slices.Concat(textTypes, binaryTypes, []string{"json"})
	key := slices.Concat(intTypes, body, []string{"enum", "uuid", "decimal"})
	status := slices.Concat(intTypes, textTypes, []string{"enum"})
	for _, field := range mapping.Logical(&l.cols) {
		types := map[string][]string{"payload": body, "headers": body, "message_key": key, "aggregate_id": key, "status": status}[field.Name]
		if c, mapped := l.catalog.column(*field.Column); mapped && types != nil && !slices.Contains(types, c.Type) {
			return usage(fmt.Sprintf("column %s of table %s", col(c.Name), l.table),
				fmt.Sprintf("is %s, but outbox.columns.%s needs one of %s", c.FullType, field.Name, strings.Join(types, ", ")), diagnosis.Say("map another column, or change its type"))
		}
	}
	return nil
}

func (l *layout) isInteger(name string) bool {
	c, _ := l.catalog.column(name)
	return slices.Contains(intTypes, c.Type)
}

// snapshotConfig lifts the time limits, because a snapshot is one query that is read at Kafka's pace.
func snapshotConfig(c *driver.Config, s server, limit time.Duration) *driver.Config {
	c = c.Clone()
	c.ReadTimeout = time.Hour
	c.Params["wait_timeout"], c.Params["net_write_timeout"] = "3600", "3600"
	c.Params[s.isolationVariable()] = "'REPEATABLE-READ'"
	if s.mariadb {
		c.Params["max_statement_time"] = fmt.Sprint(limit.Seconds())
	} else {
		c.Params["max_execution_time"] = fmt.Sprint(limit.Milliseconds())
	}
	return c
}

func (l *logLayout) snapshot(ctx context.Context, c *driver.Config, query string, opened func() error, each func(*event.Event) error) error {
	db, err := open(c)
	if err != nil {
		return err
	}
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.ExecContext(ctx, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"); err != nil {
		return err
	}
	if err := opened(); err != nil {
		return err
	}
	rows, err := conn.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	var created, due sql.NullInt64
	var now float64
	values, dest := make([][]byte, len(l.mapping.Read)), []any{&now, &created, &due}
	for i := range values {
		dest = append(dest, &values[i])
	}
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		var e event.Event
		if !l.mapping.Event(&e, values) {
			continue
		}
		readAt := time.UnixMicro(int64(now * 1e6))
		if e.CreatedAt = mapping.CreatedAt(time.UnixMicro(created.Int64)); !e.CreatedAt.IsZero() {
			e.Age = max(0, readAt.Sub(e.CreatedAt))
		}
		e.Delay = mapping.Delay(&e, time.UnixMicro(due.Int64))
		e.NotBefore = l.mapping.NotBefore(time.UnixMicro(due.Int64), readAt, readAt)
		if err := each(&e); err != nil {
			return err
		}
	}
	return rows.Err()
}

// timeMicros reads a time column as the stores do.
func (l *logLayout) timeMicros(name string) string {
	c, _ := l.catalog.column(name)
	dialect := mysqldialect.SQL
	return dialect.EventMicros(backend.Ref{Expr: col(name), Kind: dialect.Kind(c.Column)})
}

// dueMicros also reads a next_retry_at beyond the range of UNIX_TIMESTAMP, which must not count as unset.
func (l *logLayout) dueMicros() string {
	name := l.mapping.Columns.NextRetryAt
	if c, _ := l.catalog.column(name); c.Type == "datetime" {
		return fmt.Sprintf("IF(%[1]s >= '2038-01-01', TIMESTAMPDIFF(MICROSECOND, '1970-01-01', %[1]s), %[2]s)", col(name), l.timeMicros(name))
	}
	return l.timeMicros(name)
}

func (l *logLayout) snapshotQuery(scope sqlstore.Scope) string {
	m, unsent := l.mapping, "TRUE"
	switch m.Marker {
	case mapping.ByStatus:
		unsent = fmt.Sprintf("(CAST(%s AS CHAR) = %s) IS NOT TRUE", col(m.Columns.Status), quote(m.Table.States.Sent))
	case mapping.ByNullTime:
		unsent = backend.UnsentTime("CAST(" + col(m.Columns.SentAt) + " AS CHAR)")
	}
	list := "UNIX_TIMESTAMP(NOW(6)), " + l.timeMicros(m.Columns.CreatedAt) + ", " + l.dueMicros()
	for i, name := range m.Read {
		switch c, _ := l.catalog.column(name); {
		case c.Type == "timestamp" && m.IsExtra(name):
			list += ", " + l.timeMicros(name)
		case c.Type == "datetime": // the driver would parse it, and print it with a zone
			list += ", CAST(" + col(name) + " AS CHAR)"
		case m.Identifies(i):
			list += ", " + l.textOf(name)
		default:
			list += ", " + col(name)
		}
	}
	if scope.Limit > 0 {
		return "SELECT " + list + " FROM " + l.scoped(scope) + " AND " + unsent
	}
	columns, total := m.SnapshotOrder(l.isInteger)
	if !total {
		columns = append(columns, m.ID...)
	}
	for i, name := range columns {
		columns[i] = l.table + "." + col(name)
	}
	order := strings.Join(columns, ", ")
	if id, ok := l.catalog.column(m.Columns.ID); ok && len(columns) > 1 && l.catalog.unique(id.Name) && !id.Nullable {
		// Sort the ids alone: a large JSON payload overflows MySQL's sort buffer. The LIMIT keeps the subquery from being merged.
		// The order must be the outer query's, because a join through a buffer returns rows in the order of its second table.
		sorted := make([]string, len(columns))
		for i := range columns {
			sorted[i] = fmt.Sprint("postrider_order", i)
			columns[i] += " AS " + sorted[i]
		}
		return fmt.Sprintf("SELECT %s FROM (SELECT %s AS postrider_id, %s FROM %s WHERE %s LIMIT 9223372036854775807) postrider_ids "+
			"STRAIGHT_JOIN %[4]s ON %[4]s.%[2]s = postrider_id ORDER BY %[6]s", list, col(id.Name), strings.Join(columns, ", "), l.table, unsent, strings.Join(sorted, ", "))
	}
	return fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s", list, l.table, unsent, order)
}

// scoped returns a FROM item with a WHERE clause.
func (l *logLayout) scoped(scope sqlstore.Scope) string {
	from := cmp.Or(scope.Table, l.table)
	if scope.Partition != "" {
		from += " PARTITION (" + ident(scope.Partition) + ")"
	}
	if scope.Except == "" {
		return from + " t WHERE TRUE"
	}
	// A copy of the table numbers its rows from 1 again, so the id alone does not identify an event.
	m := l.mapping
	fields := []mapping.Field{mapping.EventID, mapping.AggregateID, mapping.MessageKey}
	if m.Columns.EventID == "" || m.Columns.EventID == m.Columns.ID {
		fields = append(fields, mapping.Payload)
	}
	var same []string
	for _, name := range m.ID {
		same = append(same, fmt.Sprintf("o.%[1]s = t.%[1]s", col(name)))
	}
	for _, i := range m.InputsOf(fields...) {
		same = append(same, fmt.Sprintf("o.%[1]s <=> t.%[1]s", col(m.Inputs[i])))
	}
	return fmt.Sprintf("%s t WHERE NOT EXISTS (SELECT 1 FROM %s o WHERE %s)", from, scope.Except, strings.Join(same, " AND "))
}
