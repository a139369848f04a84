package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
)

// Server implements db.Backend.
func (s *tableDriver) Server() position.Server { return originServer{s} }

type originServer struct{ s *tableDriver }

func (o originServer) Origin(ctx context.Context) (origin position.Origin, err error) {
	name, galera, cluster, err := mysqldialect.Server(ctx, o.s.db)
	if err != nil {
		return origin, err
	}
	l := o.s.layout()
	origin.Server = position.Digest(name, l.catalog.schema, l.catalog.name)
	if galera != "" {
		origin.Instance = position.Digest(origin.Server, galera)
	}
	// The upper bits of UUID_SHORT hold the server's start time, which Uptime gives only to within a second.
	if err := o.s.db.QueryRowContext(ctx, "SELECT UUID_SHORT() >> 24, "+demoted).Scan(&origin.Started, &origin.Down); err != nil {
		return origin, err
	}
	if cluster { // Its nodes count as one server.
		origin.Started = 0
	}
	if o.s.options.Table.AfterSend == "delete" || l.cols.ID == "" { // see tableAccess for the latter
		return origin, nil // even the oldest row is recent, so a replica may lack it and reuse its id
	}
	var eventID sql.NullString
	err = o.s.db.QueryRowContext(ctx, fmt.Sprintf("SELECT %[1]s, %[2]s FROM %[3]s ORDER BY %[1]s LIMIT 1", col(l.cols.ID), l.storedEventID(), l.table)).Scan(&origin.Row, &eventID)
	if errors.Is(err, sql.ErrNoRows) {
		return origin, nil
	}
	origin.Event = event.HashEvent(eventID.String)
	return origin, err
}

func (o originServer) Contradicts(ctx context.Context, other position.Origin) (bool, error) {
	l := o.s.layout()
	n, err := l.ids.Number(event.RowID(other.Row))
	if err != nil {
		return false, nil // no row is named, or none that this table can have
	}
	var eventID sql.NullString
	err = o.s.db.QueryRowContext(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s = %s", l.storedEventID(), l.table, col(l.cols.ID), l.ids.Literal(n))).Scan(&eventID)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil && event.HashEvent(eventID.String) != other.Event, err
}
