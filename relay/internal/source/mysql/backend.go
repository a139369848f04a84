package mysql

import (
	"context"
	"database/sql"
	"slices"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
)

func (s *tableDriver) Catalog() backend.Catalog {
	l := s.layout()
	out := backend.Catalog{Engine: outbox.MySQL, Dialect: mysqldialect.SQL, Table: l.table, User: s.server.user, Notices: s.server.notices}
	for _, c := range l.catalog.columns {
		out.Columns = append(out.Columns, c.Column)
	}
	for _, x := range l.catalog.indexes {
		out.Indexes = append(out.Indexes, x.Index)
	}
	return out
}

func (s *tableDriver) Read(ctx context.Context, query string, each func([][]byte) error) error {
	return s.withConn(ctx, func(ctx context.Context, conn *sql.Conn) error {
		if err := backend.ReadRows(ctx, conn, query, each); err != nil || !s.owner.Held() {
			return err
		}
		id, err := askPrimaryID(ctx, conn)
		if err != nil {
			return err
		}
		return s.observeServer(id)
	})
}

func (s *tableDriver) Write(ctx context.Context, statements ...string) (n int64, err error) {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	err = s.markTx(ctx, nil, func(tx *sql.Tx) (err error) {
		if n, err = backend.ExecAll(ctx, tx, statements); number(err) == errLockWait {
			return &event.RejectedError{Err: event.ErrLocked}
		} else if err != nil {
			return err
		}
		return onPrimary(ctx, tx)
	})
	return n, err
}

// TrustsCounts cannot rule out triggers, which MySQL hides from most users. They cannot silently undo a DELETE.
func (s *tableDriver) TrustsCounts(context.Context) (bool, error) {
	return s.options.Table.AfterSend == "delete", nil
}

func (*tableDriver) Denied(err error) bool {
	return slices.Contains([]uint16{errNoTableRight, errNoColumnRight, errNoDatabaseRight}, number(err))
}

func (s *tableDriver) Ready(context.Context, bool) error {
	if s.owner.Away() {
		return s.owner.Explain(errAway)
	}
	return nil
}

func (*tableDriver) Literal(text string) string { return quote(text) }

// AwaitStandby implements db.Backend. It waits for nothing.
func (*tableDriver) AwaitStandby(context.Context) error { return nil }

// StandbyWait implements db.Backend. Only a write would wait for a replica, and the relay may have nothing to write to.
func (*tableDriver) StandbyWait() func(context.Context) error { return nil }
