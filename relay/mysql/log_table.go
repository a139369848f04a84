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

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/sqlstore"
)

// OpenLogTable describes a table to the relay's binlog reader. It is not for use by applications.
func OpenLogTable(ctx context.Context, url string, table relay.Table) (_ *sqlstore.LogTable, err error) {
	c, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	defer func() {
		if ctx.Err() == nil {
			err = setup(err, c)
		}
	}()
	s, err := probe(ctx, c)
	if err != nil {
		return nil, err
	}
	s.configure(c, relay.StoreOptions{Relay: "binlog"}, 30*time.Second)
	if err := s.zone(ctx, c, table); err != nil {
		return nil, err
	}
	l, err := logLayout(ctx, c, s, table)
	if err != nil {
		return nil, err
	}
	if created, _ := l.catalog.column(l.cols.CreatedAt); created.utc && table.TimeZone == "" {
		c.Params["time_zone"] = "'+00:00'"
	}
	db, err := open(c)
	if err != nil {
		return nil, err
	}
	t := &sqlstore.LogTable{
		DB: db, MariaDB: s.mariadb, Account: s.user,
		Net: c.Net, Addr: c.Addr, ConnectTimeout: c.Timeout, TLSOptional: c.TLSConfig == "preferred",
		Credentials: func() (string, string, *tls.Config) {
			current := c.Clone()
			refreshCredentials(current, url)
			return current.User, current.Passwd, replicationTLS(current)
		},
		Schema: l.catalog.schema, Name: l.catalog.name, Quoted: l.table, Columns: l.cols, Types: map[string]string{},
		Event: l.logEvent,
		Snapshot: func(ctx context.Context, opened func() error, each func(*relay.Event) error) error {
			return l.snapshot(ctx, snapshotConfig(c, s), opened, each)
		},
		Demoted: func(ctx context.Context) (bool, error) {
			if err := onPrimary(ctx, db); !errors.Is(err, errDemoted) {
				return false, err
			}
			return true, nil
		},
	}
	for _, column := range l.catalog.columns {
		t.Types[column.name] = column.fullType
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
func logLayout(ctx context.Context, c *driver.Config, s server, table relay.Table) (*layout, error) {
	db, err := open(c)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	l := &layout{states: table.States}
	if l.catalog, err = readCatalog(ctx, db, s, table.Name); err != nil {
		return nil, err
	}
	l.table = l.catalog.table()
	if err := l.resolve(ctx, db, s, table.Columns); err != nil {
		return nil, err
	}
	l.cols.EventID = cmp.Or(l.cols.EventID, l.cols.ID)
	l.key = sqlstore.KeyExpr(&l.cols, l.bytesOf)
	return l, l.checkTypes()
}

func (l *layout) logEvent(v sqlstore.LogRow) (relay.Event, error) {
	r := eventRow{
		row: v.ID.String, id: v.EventID, aggregateType: v.AggregateType, aggregateID: v.AggregateID, eventType: v.EventType,
		topic: v.Topic, key: v.Key, status: v.Status, payload: v.Payload, headers: v.Headers,
	}
	if l.state(v.Status.String, 0) == relay.StateDead && strings.HasPrefix(v.LastError, sqlstore.DiscardedPrefix) {
		return relay.Event{State: relay.StateSent}, nil
	}
	return r.unmarkedEvent(l)
}

// unmarkedEvent returns an event that is either sent or new. A row that polling would hold back is malformed,
// so that it is parked for an operator.
func (r *eventRow) unmarkedEvent(l *layout) (relay.Event, error) {
	e, err := r.event(l)
	switch e.State {
	case relay.StateSent:
		return e, err
	case relay.StateNew, relay.StateFailed, relay.StateSending:
	case relay.StateDead:
		e.Malformed = errors.New("the row is marked as dead in the outbox table")
	default:
		e.Malformed = fmt.Errorf("status %.40q is not in outbox.states", r.status.String)
	}
	e.State, e.RetryCount = relay.StateNew, 0
	return e, err
}

// snapshotConfig lifts the time limits, because a snapshot is one query that is read at Kafka's pace.
func snapshotConfig(c *driver.Config, s server) *driver.Config {
	c = c.Clone()
	c.ReadTimeout = time.Hour
	c.Params["wait_timeout"], c.Params["net_write_timeout"] = "3600", "3600"
	c.Params[s.isolationVariable()] = "'REPEATABLE-READ'"
	if s.mariadb {
		c.Params["max_statement_time"] = "0"
	} else {
		c.Params["max_execution_time"] = "0"
	}
	return c
}

func (l *layout) snapshot(ctx context.Context, c *driver.Config, opened func() error, each func(*relay.Event) error) error {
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
	rows, err := conn.QueryContext(ctx, l.snapshotQuery())
	if err != nil {
		return err
	}
	defer rows.Close()
	r := newEventRow()
	var id sql.NullString
	r.dest[0], r.dest[1] = &id, new(any)
	for rows.Next() {
		if err := rows.Scan(r.dest...); err != nil {
			return err
		}
		r.row = id.String
		e, err := r.unmarkedEvent(l)
		if err != nil {
			return err
		}
		if err := each(&e); err != nil {
			return err
		}
	}
	return rows.Err()
}

func (l *layout) snapshotQuery() string {
	unsent := "TRUE"
	if l.cols.Status != "" {
		unsent = fmt.Sprintf("(%s = %s OR %[1]s = %[3]s AND %s LIKE %s) IS NOT TRUE", "CAST("+col(l.cols.Status)+" AS CHAR)",
			quote(l.states.Sent), quote(l.states.Dead), col(l.cols.LastError), quote(sqlstore.DiscardedPrefix+"%"))
	} else if l.cols.SentAt != "" {
		unsent = col(l.cols.SentAt) + " IS NULL"
	}
	list, id := l.textOf(l.cols.ID)+", "+l.eventColumns(true), l.table+"."+col(l.cols.ID)
	order := id
	if c, _ := l.catalog.column(l.cols.ID); !slices.Contains(intTypes, c.dataType) && l.cols.CreatedAt != "" {
		order = col(l.cols.CreatedAt) + ", " + id
		if l.catalog.unique(c.name) && !c.nullable {
			// Sort the ids alone: a large JSON payload overflows MySQL's sort buffer.
			return fmt.Sprintf("SELECT %s FROM (SELECT %s AS postrider_id FROM %s WHERE %s ORDER BY %s LIMIT 9223372036854775807) postrider_ids "+
				"STRAIGHT_JOIN %[3]s ON %[2]s = postrider_id", list, id, l.table, unsent, order)
		}
	}
	return fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s", list, l.table, unsent, order)
}
