package archive

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// chunkBytes bounds the row data of one statement. A larger row goes alone.
const chunkBytes = 4 << 20

type column struct {
	Name string `json:"name"`
	Type string `json:"type"`

	nullable, generated bool
}

// table converts between a database's values and archived ones without loss.
type table struct {
	*sqlstore.Admin
	columns []column
}

// describe reads the current columns, mapped or not.
func describe(ctx context.Context, a *sqlstore.Admin) (*table, error) {
	var rows []sqlstore.Row // name, type, nullable, ..., generated
	var err error
	switch a.Engine {
	case "postgres":
		// Types have no length here, because a cast to varchar(n) would truncate silently.
		rows, err = a.Query(ctx, `SELECT attname::text, format_type(atttypid, -1), CASE WHEN NOT attnotnull THEN 'YES' END,
			CASE WHEN attgenerated <> '' THEN 'GENERATED' END
			FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum`, a.Name)
	case "mysql":
		// SHOW COLUMNS omits columns that the user may not read; SELECT * fails on them.
		if _, err = a.Query(ctx, "SELECT * FROM "+a.Name+" LIMIT 0"); err == nil {
			rows, err = a.Query(ctx, "SHOW COLUMNS FROM "+a.Name)
		}
	default:
		rows, err = a.Query(ctx, `SELECT c.name, c.type, iif(c."notnull", '', 'YES'), iif(c.hidden, 'GENERATED', '')
			FROM sqlite_schema s, pragma_table_xinfo(s.name) c
			WHERE s.type = 'table' AND '"' || replace(s.name, '"', '""') || '"' = ? COLLATE NOCASE ORDER BY c.cid`, a.Name)
	}
	if err != nil {
		return nil, fmt.Errorf("read the columns of %s: %w", a.Name, err)
	}
	if len(rows) == 0 {
		return nil, fmt.Errorf("table %s does not exist", a.Name)
	}
	t := &table{Admin: a}
	for _, r := range rows {
		t.columns = append(t.columns, column{Name: r[0].String, Type: r[1].String,
			nullable: r[2].String == "YES", generated: generated.MatchString(r[len(r)-1].String)})
	}
	return t, nil
}

var (
	generated   = regexp.MustCompile(`\bGENERATED\b`) // not MySQL's DEFAULT_GENERATED
	mysqlBinary = regexp.MustCompile(`^(\w*blob|\w*binary|bit|vector|geom\w+|(multi)?(point|linestring|polygon))\b`)
)

func find(columns []column, name string) (column, bool) {
	if i := slices.IndexFunc(columns, func(c column) bool { return c.Name == name }); i >= 0 {
		return columns[i], true
	}
	return column{}, false
}

func (t *table) binary(c column) bool {
	return t.Engine == "postgres" && c.Type == "bytea" || t.Engine == "mysql" && mysqlBinary.MatchString(c.Type)
}

// read returns the expression for a column's archived value.
func (t *table) read(c column) string {
	name := t.Quote(c.Name)
	switch {
	case t.binary(c):
		return name
	case t.Engine == "postgres":
		return name + "::text"
	case t.Engine == "sqlite":
		return "+" + name // hides the declared type, from which the driver would parse times
	case strings.HasPrefix(c.Type, "timestamp"): // in UTC: the session's zone may differ at restore, and repeats an hour
		return fmt.Sprintf("IF(UNIX_TIMESTAMP(%[1]s) > 0, CAST(TIMESTAMP '1970-01-01 00:00:00' + INTERVAL UNIX_TIMESTAMP(%[1]s) SECOND AS CHAR), CAST(%[1]s AS CHAR))", name)
	case strings.HasPrefix(c.Type, "float"): // printed with only six digits unless widened
		return name + " + 0e0"
	case strings.Contains(c.Type, "text"), c.Type == "json": // a CAST beyond max_allowed_packet would yield NULL
		return name
	}
	return "CAST(" + name + " AS CHAR)"
}

// selectList returns the expressions that scan expects.
func (t *table) selectList(columns []column) string {
	var list []string
	for _, c := range columns {
		list = append(list, t.read(c))
		if t.Engine == "sqlite" {
			list = append(list, "typeof("+t.Quote(c.Name)+")")
		}
	}
	return strings.Join(list, ", ")
}

func (t *table) scan(columns []column, row sqlstore.Row) record {
	r := record{Values: make(map[string]*value, len(columns)), Storage: map[string]string{}}
	for i, c := range columns {
		cell := row[i]
		if t.Engine == "sqlite" {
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

// bind adds a row's value to args and returns its placeholder. c must come from the database, not from a file.
func (t *table) bind(args *[]any, c column, r record) string {
	*args = append(*args, t.argument(c, r))
	switch {
	case t.Engine != "postgres":
		return "?"
	case t.binary(c):
		return t.Param(len(*args)) + "::bytea"
	}
	return t.Param(len(*args)) + "::text::" + c.Type
}

func (t *table) argument(c column, r record) any {
	if r.Values[c.Name] == nil {
		return nil
	}
	s := string(*r.Values[c.Name])
	switch class := r.Storage[c.Name]; {
	case t.binary(c), class == "blob":
		return []byte(s)
	case class == "integer", t.Engine == "mysql" && strings.HasPrefix(c.Type, "bigint"): // MySQL may compare a string as a double
		if n, err := strconv.ParseInt(s, 10, 64); err == nil {
			return n
		}
		if n, err := strconv.ParseUint(s, 10, 64); err == nil {
			return n
		}
	case class == "real":
		if f, err := strconv.ParseFloat(s, 64); err == nil {
			return f
		}
	}
	return s
}
