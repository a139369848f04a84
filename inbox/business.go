package inbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/internal/base/sqlitebusy"
	"github.com/postrider/postrider/outbox"
)

// savepoint is where BusinessKey returns to. Releasing it lets the name be used again in one transaction.
const savepoint = "postrider_fence"

// BusinessKey is the fence of a handler whose own INSERT can succeed only once: a unique key of its table,
// such as the order number of a payment, tells a repetition. There is no further row and nothing to prune.
// It fits when each event inserts exactly one row under a key that the event determines; it does not when
// an event changes rows that are there already. Two groups on one table are not told apart.
//
// Each Apply costs two statements: a savepoint, because the INSERT that fails would abort a PostgreSQL
// transaction and because what the handler did before it must go too, and its release.
type BusinessKey struct {
	dialect outbox.Dialect
	options BusinessKeyOptions
	table   string // without its schema
	err     error
}

// BusinessKeyOptions name the unique key.
type BusinessKeyOptions struct {
	// Table is the table of the key, read as outbox.Dialect.QuoteTable does. Required.
	Table string

	// Constraint is the key's name: of the constraint or unique index on PostgreSQL, of the index on MySQL and
	// MariaDB, where that of the primary key is PRIMARY. Required but on SQLite, which does not tell it.
	Constraint string

	// Columns are the key's columns in its order. Required on SQLite, else not looked at.
	Columns []string
}

var _ Fence = (*BusinessKey)(nil)

// NewBusinessKey returns the fence. Wrong options do not panic: Err reports them, all at once, and so do
// Check and Apply.
func NewBusinessKey(dialect outbox.Dialect, options BusinessKeyOptions) *BusinessKey {
	k := &BusinessKey{dialect: dialect, options: options}
	var errs []error
	if _, err := outbox.ParseDialect(string(dialect)); err != nil {
		errs = append(errs, err)
	}
	parts, err := outbox.SplitTable(options.Table)
	if err != nil {
		errs = append(errs, fmt.Errorf("BusinessKeyOptions.Table: %w", err))
	} else {
		k.table = parts[len(parts)-1]
	}
	switch {
	case dialect == outbox.SQLite && len(options.Columns) == 0:
		errs = append(errs, errors.New("BusinessKeyOptions.Columns: is required on SQLite, whose errors do not name the constraint; list the key's columns"))
	case dialect != outbox.SQLite && options.Constraint == "":
		errs = append(errs, errors.New("BusinessKeyOptions.Constraint: is empty; set it to the name of the unique key"))
	}
	if err := errors.Join(errs...); err != nil {
		k.err = fmt.Errorf("configure business key: %w", err)
	}
	return k
}

// Err reports what is wrong with the arguments given to NewBusinessKey, nil when nothing is.
func (k *BusinessKey) Err() error { return k.err }

// Apply calls handle and takes it for a repetition when the database refuses it for the key. The driver's
// error must be in the chain of what handle returns; an error that a mapper has replaced by its own is not
// known again and is returned as it is. What handle did before the refusal is undone.
func (k *BusinessKey) Apply(ctx context.Context, tx outbox.Tx, _ Record, handle func(ctx context.Context) error) (fresh bool, err error) {
	if k.err != nil {
		return false, k.err
	}
	if _, err := tx.ExecContext(ctx, "SAVEPOINT "+savepoint); err != nil {
		return false, fmt.Errorf("set savepoint before the handler: %w", err)
	}
	err = handle(ctx)
	duplicate := err != nil && k.isDuplicate(err)
	if err != nil && !duplicate {
		return true, sqlitebusy.Explain(err)
	}
	if duplicate {
		if _, err := tx.ExecContext(ctx, "ROLLBACK TO SAVEPOINT "+savepoint); err != nil {
			return false, fmt.Errorf("roll back a duplicate in %s: %w", k.options.Table, err)
		}
	}
	if _, err := tx.ExecContext(ctx, "RELEASE SAVEPOINT "+savepoint); err != nil {
		return !duplicate, fmt.Errorf("release savepoint after the handler: %w", err)
	}
	return !duplicate, nil
}

// isDuplicate knows the errors of the drivers by their methods, fields and texts: none is imported.
func (k *BusinessKey) isDuplicate(err error) bool {
	switch k.dialect {
	case outbox.Postgres:
		pg := pgerror.Of(err)
		return pg.Code == "23505" && k.ofConstraint(pg)
	case outbox.SQLite:
		_, list, failed := strings.Cut(err.Error(), "UNIQUE constraint failed: ")
		list, _, _ = strings.Cut(list, " (") // the code
		return failed && list == k.table+"."+strings.Join(k.options.Columns, ", "+k.table+".")
	}
	_, text, found := strings.Cut(err.Error(), "Error 1062")
	if quoted := strings.Split(text, "'"); found && len(quoted) > 2 {
		key := quoted[len(quoted)-2] // table.key on MySQL, key on MariaDB
		return key == k.options.Constraint || key == k.table+"."+k.options.Constraint
	}
	return false
}

// ofConstraint goes by the message if the driver has no field for the constraint.
func (k *BusinessKey) ofConstraint(pg pgerror.Fields) bool {
	if pg.Constraint != "" {
		return pg.Constraint == k.options.Constraint
	}
	return strings.Contains(pg.Message, `"`+k.options.Constraint+`"`)
}

// Check looks whether the unique key exists and is enforced with the statement, not with the commit. The
// error is ErrNoUniqueKey when it does not.
func (k *BusinessKey) Check(ctx context.Context, db Querier) error {
	if k.err != nil {
		return k.err
	}
	parts, _ := outbox.SplitTable(k.options.Table)
	space := strings.Join(parts[:len(parts)-1], "")
	query, args := `SELECT 'key' FROM pg_catalog.pg_index i JOIN pg_catalog.pg_class c ON c.oid = i.indexrelid
		WHERE i.indrelid = to_regclass($1) AND c.relname = $2 AND i.indisunique AND i.indimmediate AND i.indisvalid`, []any{}
	switch k.dialect {
	case outbox.Postgres:
		quoted, _ := k.dialect.QuoteTable(k.options.Table)
		args = append(args, quoted, k.options.Constraint)
	case outbox.SQLite:
		return k.checkSQLite(ctx, db, space)
	default:
		query = `SELECT 'key' FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = COALESCE(NULLIF(?, ''), DATABASE())
			AND TABLE_NAME = ? AND INDEX_NAME = ? AND NON_UNIQUE = 0`
		args = append(args, space, k.table, k.options.Constraint)
	}
	found, err := texts(ctx, db, query, args...)
	switch {
	case err != nil:
		return fmt.Errorf("check business key of %s: %w", k.options.Table, explain(k.dialect, err, k.options.Table))
	case len(found) == 0:
		return fmt.Errorf("%w: %s has no unique key %s that is checked immediately", ErrNoUniqueKey, k.options.Table, k.options.Constraint)
	}
	return nil
}

// checkSQLite compares the columns of every unique index, and those of a primary key that has none since it
// is the row's own number.
func (k *BusinessKey) checkSQLite(ctx context.Context, db Querier, space string) error {
	if space == "" {
		space = "main"
	}
	keys, err := texts(ctx, db, `SELECT (SELECT group_concat(name, '/') FROM pragma_index_info(l.name, ?))
		FROM pragma_index_list(?, ?) l WHERE l."unique" = 1 AND l.partial = 0
		UNION ALL SELECT name FROM pragma_table_info(?, ?) WHERE pk = 1`, space, k.table, space, k.table, space)
	switch {
	case err != nil:
		return fmt.Errorf("check business key of %s: %w", k.options.Table, explain(k.dialect, err, k.options.Table))
	case !slices.Contains(keys, strings.Join(k.options.Columns, "/")):
		return fmt.Errorf("%w: %s has no unique key (%s)", ErrNoUniqueKey, k.options.Table, strings.Join(k.options.Columns, ", "))
	}
	return nil
}
