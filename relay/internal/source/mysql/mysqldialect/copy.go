package mysqldialect

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/db"
)

var (
	mysqlBinary = regexp.MustCompile(`^(\w*blob|\w*binary|bit|vector|geom\w+|(multi)?(point|linestring|polygon))\b`)
	upperBound  = regexp.MustCompile(`VALUES LESS THAN \(?(\w+)`)
)

func (mysql) StoredColumns(ctx context.Context, query db.Query, table string) ([]db.StoredColumn, error) {
	// SHOW COLUMNS omits columns that the user may not read; SELECT * fails on them.
	if _, err := query(ctx, "SELECT * FROM "+table+" LIMIT 0"); err != nil {
		return nil, err
	}
	return db.StoredColumns(query(ctx, "SHOW COLUMNS FROM "+table))
}

func (m mysql) Export(c db.StoredColumn) (value, class string) {
	switch name := m.Quote(c.Name); {
	case mysqlBinary.MatchString(c.Type):
		return name, ""
	case strings.HasPrefix(c.Type, "timestamp"): // in UTC: the session's zone may differ at restore, and repeats an hour
		return fmt.Sprintf("IF(UNIX_TIMESTAMP(%[1]s) > 0, CAST(TIMESTAMP '1970-01-01 00:00:00' + INTERVAL UNIX_TIMESTAMP(%[1]s) SECOND AS CHAR), CAST(%[1]s AS CHAR))", name), ""
	case strings.HasPrefix(c.Type, "float"): // printed with only six digits unless widened
		return name + " + 0e0", ""
	case strings.Contains(c.Type, "text"), c.Type == "json": // a CAST beyond max_allowed_packet would yield NULL
		return name, ""
	default:
		return m.AsText(name), ""
	}
}

func (mysql) Import(args *[]any, c db.StoredColumn, value *string, _ string) string {
	var class string
	if mysqlBinary.MatchString(c.Type) {
		class = "blob"
	} else if strings.HasPrefix(c.Type, "bigint") { // a string may be compared as a double
		class = "integer"
	}
	*args = append(*args, db.Argument(value, class))
	return "?"
}

// Insert reads TIMESTAMP values in UTC. MariaDB executes the first comment and MySQL the second.
func (mysql) Insert(table string, columns []string, rows [][]string) string {
	return "/*M! SET STATEMENT time_zone = '+00:00' FOR */ INSERT /*+ SET_VAR(time_zone = '+00:00') */ INTO " +
		table + " " + db.Tuple(columns) + " VALUES " + db.Join(rows, ", ", db.Tuple)
}

// LacksPartition looks at the last range, since ranges have no lower bound.
func (m mysql) LacksPartition(ctx context.Context, query db.Query, table, column string, id int64) (bool, error) {
	rows, err := query(ctx, "SHOW CREATE TABLE "+table)
	if err != nil {
		return false, err
	}
	_, partitions, _ := strings.Cut(rows[0][1].String, "PARTITION BY RANGE ("+m.Quote(column)+")")
	bounds := upperBound.FindAllStringSubmatch(partitions, -1)
	if bounds == nil {
		return false, nil
	}
	last, err := strconv.ParseInt(bounds[len(bounds)-1][1], 10, 64) // fails for MAXVALUE
	return err == nil && id >= last, nil
}
