package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
	backend "github.com/postrider/postrider/relay/internal/source/db"
)

// catalog is what the file says about one table.
type catalog struct {
	name          string // as the file spells it
	create        string // the CREATE statement
	rowIDs        bool
	autoincrement bool             // row ids are never handed out twice
	columns       []backend.Column // FullType is the declared type in upper case, or ""; Generated marks the alias of rowid
	indexes       []backend.Index  // with "" for the column of an expression
}

// readCatalog looks the table up. found is false when there is none; near lists what there is.
func readCatalog(ctx context.Context, db *sql.DB, spec string) (c catalog, found bool, near []string, err error) {
	parts, err := outbox.SplitTable(spec)
	if err != nil {
		return c, false, nil, usage("outbox.table", err.Error(), "use the table name exactly as it appears in the database")
	}
	if len(parts) == 2 && !strings.EqualFold(parts[0], "main") {
		return c, false, nil, usage("outbox.table", fmt.Sprintf("schema %q is not in this database file", parts[0]),
			"use an unqualified table name; the relay cannot see attached databases")
	}
	type entry struct{ kind, name, create string }
	tables, err := backend.Select(ctx, db, func(t *entry) []any { return []any{&t.kind, &t.name, &t.create} },
		`SELECT type, name, coalesce(sql, '') FROM sqlite_master WHERE type IN ('table', 'view') ORDER BY name`)
	if err != nil {
		return c, false, nil, fmt.Errorf("list tables: %w", err)
	}
	for _, t := range tables {
		near = append(near, t.name)
		if strings.EqualFold(t.name, parts[len(parts)-1]) {
			if t.kind == "view" {
				return c, false, nil, usage(fmt.Sprintf("table %q", t.name), "is a view", "set outbox.table to the underlying table")
			}
			c.name, c.create, found = t.name, t.create, true
		}
	}
	if !found {
		return c, false, near, nil
	}
	if err := c.readColumns(ctx, db); err != nil {
		return c, false, nil, err
	}
	return c, true, nil, c.readIndexes(ctx, db)
}

// readColumns also finds out about row ids. A primary key of one INTEGER column is another name for rowid.
func (c *catalog) readColumns(ctx context.Context, db *sql.DB) (err error) {
	fields := func(col *backend.Column) []any {
		return []any{&col.Name, &col.FullType, &col.Nullable, &col.Default, &col.Generated}
	}
	c.columns, err = backend.Select(ctx, db, fields, `SELECT name, upper(type), NOT "notnull", coalesce(dflt_value, ''),
pk = 1 AND upper(type) = 'INTEGER' AND NOT EXISTS (SELECT 1 FROM pragma_table_xinfo(?1) WHERE pk > 1)
FROM pragma_table_xinfo(?1) WHERE hidden <> 1`, c.name)
	if err != nil {
		return fmt.Errorf("list columns: %w", err)
	}
	create := strings.ToUpper(stripComments(c.create))
	options := create[strings.LastIndexByte(create, ')')+1:]
	c.rowIDs = !strings.Contains(strings.Join(strings.Fields(options), " "), "WITHOUT ROWID")
	for i := range c.columns {
		col := &c.columns[i]
		name, _, _ := strings.Cut(strings.ToLower(col.FullType), "(")
		col.Type, col.Generated = strings.TrimSpace(name), col.Generated && c.rowIDs
		c.autoincrement = c.autoincrement || col.Generated && strings.Contains(create, "AUTOINCREMENT")
	}
	return nil
}

func (c *catalog) readIndexes(ctx context.Context, db *sql.DB) error {
	fields := func(ix *backend.Index) []any {
		ix.Columns = make([]string, 1)
		return []any{&ix.Name, &ix.Unique, &ix.Partial, &ix.Columns[0]}
	}
	parts, err := backend.Select(ctx, db, fields, `SELECT l.name, l."unique", l.partial, coalesce(i.name, '')
FROM pragma_index_list(?) l JOIN pragma_index_info(l.name) i ORDER BY l.seq, i.seqno`, c.name)
	if err != nil {
		return fmt.Errorf("list indexes: %w", err)
	}
	for _, part := range parts {
		if n := len(c.indexes); n > 0 && c.indexes[n-1].Name == part.Name {
			c.indexes[n-1].Columns = append(c.indexes[n-1].Columns, part.Columns...)
		} else {
			c.indexes = append(c.indexes, part)
		}
	}
	return nil
}

// column finds a column without regard to case, as SQLite does.
func (c *catalog) column(name string) (backend.Column, bool) {
	for _, col := range c.columns {
		if strings.EqualFold(col.Name, name) {
			return col, true
		}
	}
	return backend.Column{}, false
}

// unique says whether no two rows have the same value in the column. Every primary key but rowid has an index.
func (c *catalog) unique(name string) bool {
	col, _ := c.column(name)
	return col.Generated || slices.ContainsFunc(c.indexes, func(ix backend.Index) bool {
		return ix.Unique && !ix.Partial && len(ix.Columns) == 1 && strings.EqualFold(ix.Columns[0], name)
	})
}

// commentOrQuoted also matches strings and quoted names, in its group, because nothing in them starts a comment.
var commentOrQuoted = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?(?:\*/|$)|('[^']*'?|"[^"]*"?|` + "`[^`]*`?)")

// stripComments takes -- and /* */ comments out of a statement, so that a word in them does not count.
func stripComments(s string) string { return commentOrQuoted.ReplaceAllString(s, "$1") }
