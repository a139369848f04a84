package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// chunkBytes bounds the row data of one statement. A larger row goes alone.
const chunkBytes = 4 << 20

type column = db.StoredColumn

// table converts between a database's values and archived ones without loss.
type table struct {
	*sqlstore.Admin
	sql     db.Dialect
	columns []column
}

// describe reads the current columns, mapped or not.
func describe(ctx context.Context, a *sqlstore.Admin) (*table, error) {
	columns, err := a.DB().StoredColumns(ctx, a.Query, a.Name)
	if err != nil {
		return nil, fmt.Errorf("read the columns of %s: %w", a.Name, err)
	}
	if len(columns) == 0 {
		return nil, fmt.Errorf("table %s does not exist", a.Name)
	}
	return &table{a, a.DB(), columns}, nil
}

func find(columns []column, name string) (column, bool) {
	if i := slices.IndexFunc(columns, func(c column) bool { return c.Name == name }); i >= 0 {
		return columns[i], true
	}
	return column{}, false
}

// selectList returns the expressions that scan expects.
func (t *table) selectList(columns []column) string {
	return db.Join(columns, ", ", func(c column) string {
		value, class := t.sql.Export(c)
		return strings.TrimSuffix(value+", "+class, ", ")
	})
}

func (t *table) scan(columns []column, row db.Row) record {
	r := record{Values: make(map[string]*value, len(columns)), Storage: map[string]string{}}
	for i, c := range columns {
		cell := row[i]
		if t.sql.Traits().Untyped {
			class := row[2*i+1].String
			cell.String, cell.Valid = row[2*i].String, class != "null"
			if cell.Valid && class != "text" {
				r.Storage[c.Name] = class
			}
		}
		r.Values[c.Name] = nil
		if cell.Valid {
			r.Values[c.Name] = new(value(cell.String))
		}
	}
	return r
}

// bind adds a row's value to args and returns its placeholder.
func (t *table) bind(args *[]any, c column, r record) string {
	return t.sql.Import(args, c, (*string)(r.Values[c.Name]), r.Storage[c.Name])
}
