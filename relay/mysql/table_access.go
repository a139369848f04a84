package mysql

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	backend "github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/db/markerr"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// tableAccess is a Store without a column mapping.
type tableAccess struct{ *Store }

// TableAccess connects on behalf of the relay's store for mapped tables. It is not for use by applications.
func TableAccess(ctx context.Context, o relay.StoreOptions) (sqlstore.Access, error) {
	s, err := openWith(ctx, o, func(s *Store, ctx context.Context) error {
		c, err := readCatalog(ctx, s.db, s.server, o.Table.Name)
		createdAt := strings.TrimSuffix(o.Table.Columns.CreatedAt, "?") // its default may decide the session's time zone
		s.table.Store(&layout{table: c.table(), catalog: c, cols: relay.Columns{CreatedAt: createdAt}})
		return err
	})
	if err != nil {
		return nil, err
	}
	return tableAccess{s}, nil
}

func (a tableAccess) Catalog() backend.Catalog {
	l := a.layout()
	out := backend.Catalog{Engine: outbox.MySQL, Table: l.table, User: a.server.user, Notices: a.server.notices}
	for _, c := range l.catalog.columns {
		if !strings.HasSuffix(c.dataType, "char") { // the length of TEXT is in bytes
			c.length /= 4
		}
		out.Columns = append(out.Columns, backend.Column{Name: c.name, Type: c.dataType, FullType: c.fullType, Nullable: c.nullable,
			Default: c.fallback, MaxChars: int(c.length), Charset: c.charset, AutoUpdate: c.onUpdate, Generated: c.autoIncrement})
	}
	for _, x := range l.catalog.indexes {
		out.Indexes = append(out.Indexes, backend.Index{Name: x.name, Columns: x.columns, Unique: x.unique})
	}
	return out
}

func (tableAccess) Literal(text string) string { return quote(text) }

func (a tableAccess) Read(ctx context.Context, query string, each func([][]byte) error) error {
	ctx, cancel := a.bound(ctx)
	defer cancel()
	conn, err := a.db.Conn(ctx)
	if err == nil {
		if err = backend.ReadRows(ctx, conn, query, each); err == nil && a.owner.Held() {
			err = onPrimary(ctx, conn)
		}
		_ = conn.Close()
	}
	if err != nil {
		a.suspect()
	}
	return err
}

func (a tableAccess) Write(ctx context.Context, statements ...string) (n int64, err error) {
	ctx, cancel := a.bound(ctx)
	defer cancel()
	err = a.markTx(ctx, nil, func(tx *sql.Tx) (err error) {
		if n, err = backend.ExecAll(ctx, tx, statements); number(err) == errLockWait {
			return &markerr.RejectedError{Err: markerr.ErrLocked}
		} else if err != nil {
			return err
		}
		return onPrimary(ctx, tx)
	})
	return n, err
}

// TrustsCounts cannot rule out triggers, which MySQL hides from most users. They cannot silently undo a DELETE.
func (a tableAccess) TrustsCounts(context.Context) (bool, error) {
	return a.options.Table.AfterSend == "delete", nil
}

func (tableAccess) Denied(err error) bool {
	return slices.Contains([]uint16{errNoTableRight, errNoColumnRight, errNoDatabaseRight}, number(err))
}

func (a tableAccess) CheckServer(ctx context.Context) error { return onPrimary(ctx, a.db) }

func (a tableAccess) CheckValue(ctx context.Context, column, value string) (string, error) {
	l := layout{catalog: a.layout().catalog, cols: relay.Columns{Status: column}}
	return l.refusal(ctx, a.db, value), nil
}

func (tableAccess) CheckPolicies(context.Context, string, string) ([]string, error) {
	return nil, nil
}

func (a tableAccess) Ready(context.Context, bool) error {
	if a.owner.Away() {
		return errAway
	}
	return nil
}
