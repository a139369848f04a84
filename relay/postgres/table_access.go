package postgres

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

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
	o = withDefaults(o)
	config, err := connConfig(o)
	if err != nil {
		return nil, err
	}
	conn, pooled, err := probe(ctx, config, o)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	looking, cancel := context.WithTimeout(ctx, o.StatementTimeout+grace)
	defer cancel()
	c, err := readCatalog(looking, conn, o.Table.Name)
	if err != nil {
		return nil, err
	}
	unprepared := config.Copy() // statements contain their row ids, so none is run twice
	unprepared.DefaultQueryExecMode = pgx.QueryExecModeExec
	d, err := openDB(ctx, unprepared, o, pooled, c.charset)
	if err != nil {
		return nil, err
	}
	return tableAccess{&Store{
		options: o, config: config, reader: &reader{},
		layout: &layout{catalog: c, table: c.quoted(), delete: o.Table.AfterSend == "delete", zone: cmp.Or(o.Table.TimeZone, c.zone)},
		db:     d,
	}}, nil
}

func (a tableAccess) Catalog() backend.Catalog {
	l := a.layout
	out := backend.Catalog{Engine: outbox.Postgres, Table: l.table, User: quote(l.catalog.user), Zone: l.zone, Charset: l.catalog.charset}
	for _, c := range l.catalog.columns {
		out.Columns = append(out.Columns, backend.Column{Name: c.name, Type: c.kind, FullType: c.sqlType, Nullable: !c.notNull, MaxChars: c.maxChars(),
			Default: c.fallback, Generated: c.identity != "" || c.fallback != ""})
	}
	for _, x := range l.catalog.indexes {
		out.Indexes = append(out.Indexes, backend.Index{Columns: x.columns, Unique: x.unique, Partial: x.partial})
	}
	if a.db.pooled && !a.options.ReadOnly {
		out.Warnings = []string{poolerWarning}
	}
	return out
}

func (tableAccess) Literal(text string) string { return lit(text) }

func (a tableAccess) Read(ctx context.Context, query string, each func([][]byte) error) error {
	err := a.db.once(ctx, []stmt{{sql: query, read: func(rows pgx.Rows) (err error) {
		for rows.Next() {
			values, fields := rows.RawValues(), rows.FieldDescriptions()
			for i, v := range values {
				if v != nil && fields[i].DataTypeOID == pgtype.ByteaOID {
					if values[i], err = hex.AppendDecode([]byte{}, v[len(`\x`):]); err != nil {
						return err
					}
				}
			}
			if err := each(values); err != nil {
				return err
			}
		}
		return nil
	}}})
	if err != nil {
		a.owner.Suspect()
	}
	return err
}

func (a tableAccess) Write(ctx context.Context, statements ...string) (n int64, err error) {
	stmts := []stmt{{sql: limitLockWait.sql, done: func(pgconn.CommandTag) { n = 0 }}}
	for _, s := range statements {
		stmts = append(stmts, stmt{sql: s, done: func(tag pgconn.CommandTag) { n += tag.RowsAffected() }})
	}
	if err = a.db.tx(ctx, stmts...); err == nil {
		return n, nil
	}
	if hasCode(err, codeLockNotAvailable) {
		return 0, &markerr.RejectedError{Err: markerr.ErrLocked}
	}
	if rejected := a.rejection(ctx, nil, err); rejected != nil {
		return 0, rejected
	}
	a.owner.Suspect()
	return 0, err
}

func (a tableAccess) TrustsCounts(ctx context.Context) (bool, error) {
	var h hazards
	err := a.markTx(ctx, &h)
	return !h.triggers, err
}

func (tableAccess) Denied(err error) bool { return hasCode(err, codePrivilege) }

func hasCode(err error, code string) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && pg.Code == code
}

func (a tableAccess) CheckServer(context.Context) error {
	if a.db.pooled && a.options.Claim == relay.ClaimSingle {
		return poolerRefusal()
	}
	return a.layout.checkServer()
}

func (a tableAccess) CheckValue(ctx context.Context, column, value string) (reason string, err error) {
	c, _ := a.layout.catalog.column(column)
	err = a.db.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		if reason, err = a.layout.refusal(ctx, conn, c, value); reason == "" && err == nil {
			_, err = conn.Exec(ctx, "SELECT "+lit(value)+"::"+c.sqlType)
		}
		return err
	})
	var pg *pgconn.PgError
	if errors.As(err, &pg) && (pg.Code[:2] == "22" || pg.Code[:2] == "23") { // invalid data, or a domain's constraint
		return "its type is " + c.sqlType, nil
	}
	return reason, err
}

func (a tableAccess) CheckPolicies(ctx context.Context, idColumn, pending string) ([]string, error) {
	return a.CheckUnsent(ctx, idColumn, backend.Unsent{Condition: pending})
}

func (a tableAccess) CheckUnsent(ctx context.Context, idColumn string, unsent backend.Unsent) ([]string, error) {
	a.layout.cols.ID, a.layout.mapped = idColumn, &unsent
	err := a.db.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return a.layout.checkRowSecurity(ctx, conn, a.options.ReadOnly)
	})
	return a.layout.warnings, err
}

func (a tableAccess) Ready(ctx context.Context, fresh bool) error {
	if a.owner.Away() {
		return errAway
	}
	if fresh {
		return a.checkVisible(ctx, 0)
	}
	return a.checkVisible(ctx, policyCheckEvery)
}

func (a tableAccess) Close() error {
	a.owner.Release()
	a.db.close()
	return nil
}
