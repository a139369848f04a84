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

var upperBound = regexp.MustCompile(`VALUES LESS THAN \(?(\w+)`)

// lacksPartition reports whether the table is partitioned by id and has no partition for this one.
func (t *table) lacksPartition(ctx context.Context, id int64) (bool, error) {
	if !t.IntegerIDs() {
		return false, nil
	}
	column := t.Quote(t.Columns.ID)
	switch t.Engine {
	case "postgres": // the planner then prunes every partition
		plan, err := t.Query(ctx, fmt.Sprintf("EXPLAIN SELECT FROM %s WHERE %s = %d", t.Name, column, id))
		return slices.ContainsFunc(plan, func(line sqlstore.Row) bool {
			return strings.Contains(line[0].String, "One-Time Filter: false")
		}), err
	case "mysql": // ranges have no lower bound
		rows, err := t.Query(ctx, "SHOW CREATE TABLE "+t.Name)
		if err != nil {
			return false, err
		}
		_, partitions, _ := strings.Cut(rows[0][1].String, "PARTITION BY RANGE ("+column+")")
		if bounds := upperBound.FindAllStringSubmatch(partitions, -1); bounds != nil {
			last, err := strconv.ParseInt(bounds[len(bounds)-1][1], 10, 64) // fails for MAXVALUE
			return err == nil && id >= last, nil
		}
	}
	return false, nil
}
