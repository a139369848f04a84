package mysqldialect

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// tableOptions finds the counter, which is left out while it is 1. A line break in a comment is printed as an escape.
var tableOptions = regexp.MustCompile(`(?m)^\)(?: /\*.*?\*/)* ENGINE=\w+(?: AUTO_INCREMENT=(\d+))?`)

// Counter does not use information_schema, where MySQL caches the value for a day.
func (mysql) Counter(ctx context.Context, query db.Query, table, _ string) (c db.Counter, err error) {
	rows, err := query(ctx, "SHOW CREATE TABLE "+table)
	if err != nil || len(rows) == 0 {
		return c, err
	}
	c.Raise = func(above int64) diagnosis.Text {
		return diagnosis.SQL(fmt.Sprintf("ALTER TABLE %s AUTO_INCREMENT = %d", table, above+1))
	}
	if match := tableOptions.FindStringSubmatch(rows[0][1].String); match != nil {
		next, _ := strconv.ParseInt(match[1], 10, 64)
		c.Known, c.Reached = true, max(next-1, 0)
	}
	return c, nil
}
