package postgres

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	backend "github.com/postrider/postrider/relay/internal/source/db"
)

// planNode is a node of EXPLAIN's output.
type planNode struct {
	Relationship string  `json:"Parent Relationship"`
	Relation     string  `json:"Relation Name"`
	IndexCond    string  `json:"Index Cond"`
	Removed      float64 `json:"Rows Removed by Filter"`
	Rows         float64 `json:"Actual Rows"`
	Loops        float64 `json:"Actual Loops"`
	OneTime      string  `json:"One-Time Filter"`
	Plans        []planNode
}

// has reports whether the node or one below it matches, apart from a policy's own subqueries.
func (n planNode) has(match func(planNode) bool) bool {
	if n.Relationship == "InitPlan" || n.Relationship == "SubPlan" {
		return false
	}
	return match(n) || slices.ContainsFunc(n.Plans, func(child planNode) bool { return child.has(match) })
}

func (n planNode) dropsRows() bool {
	scanned := slices.ContainsFunc(n.Plans, func(c planNode) bool { return c.Relationship == "Outer" && c.Loops > 0 })
	return n.Removed > 0 || n.OneTime != "" && n.Loops > 0 && n.Rows == 0 && !scanned
}

func (l *layout) unsent() backend.Unsent {
	if l.mapped != nil {
		return *l.mapped
	}
	values := slices.DeleteFunc([]string{l.is.Values.New, l.is.Values.Sending, l.is.Values.Failed, l.is.Values.Dead}, func(v string) bool { return v == "" })
	return backend.Unsent{Condition: l.is.Open, Marker: l.cols.Status, Values: values, SentAt: l.cols.SentAt}
}

// hidesUnsent reports whether the policies hide rows that may be unsent. Only EXPLAIN ANALYZE tells a hidden row from
// a missing one, and it does not show the row's status: an index or the policy's text has to tell that.
func (r rowSecurity) hidesUnsent(ctx context.Context) (bool, error) {
	u := r.unsent()
	condition, indexed, err := r.indexedScan(ctx, u)
	if err != nil {
		return false, err
	}
	if !indexed {
		if shown, err := r.showsAll(ctx, u); shown || err != nil {
			return false, err
		}
		condition = "TRUE"
	}
	plan, err := r.explain(ctx, "ANALYZE, TIMING OFF,", condition, indexed)
	return plan.has(planNode.dropsRows), err
}

// indexedScan returns a condition for the unsent rows, if an index selects them before the policies apply.
func (r rowSecurity) indexedScan(ctx context.Context, u backend.Unsent) (condition string, ok bool, err error) {
	// A partial index or a second index condition could stand in for a policy, and skip hidden rows without counting them.
	if len(u.Values) == 0 || slices.Contains(u.Values, "NULL") || slices.ContainsFunc(r.catalog.indexes, func(x backend.Index) bool { return x.Partial }) {
		return "", false, nil
	}
	condition = r.col(u.Marker, "") + " IN (" + strings.Join(u.Values, ", ") + ")"
	plan, err := r.explain(ctx, "", condition, true)
	byMarker := regexp.MustCompile(`^\(+"?` + regexp.QuoteMeta(u.Marker) + `"?(\)::text)? = `)
	return condition, !plan.has(func(n planNode) bool {
		return n.Relation != "" && (!byMarker.MatchString(n.IndexCond) || strings.Contains(n.IndexCond, " AND "))
	}), err
}

// showsAll reports whether the policies' text lets every unsent row be read.
func (r rowSecurity) showsAll(ctx context.Context, u backend.Unsent) (bool, error) {
	for _, condition := range r.conditions(access{command: "r"}) {
		for _, value := range u.Values {
			if shown, err := r.proves(ctx, condition, map[string]string{u.SentAt: "NULL", u.Marker: value}); !shown {
				return false, err
			}
		}
	}
	return len(u.Values) > 0, nil
}

// explain plans a scan that prefers or avoids indexes.
func (r rowSecurity) explain(ctx context.Context, options, condition string, indexed bool) (planNode, error) {
	var plans [1]struct{ Plan planNode }
	err := pgx.BeginFunc(ctx, r.conn, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, fmt.Sprintf(`SET LOCAL enable_seqscan = %t; SET LOCAL enable_indexscan = %t; SET LOCAL enable_bitmapscan = off;
			SET LOCAL enable_partition_pruning = off; SET LOCAL max_parallel_workers_per_gather = 0; SET LOCAL jit = off`, !indexed, indexed)); err != nil {
			return err
		}
		return tx.QueryRow(ctx, fmt.Sprintf("EXPLAIN (%s FORMAT JSON) SELECT FROM %s t WHERE %s LIMIT %d",
			options, r.table, condition, policySample)).Scan(&plans)
	})
	return plans[0].Plan, err
}

// proves reports whether a condition holds for every row that has the given values, whatever its other columns hold.
// The planner decides that when it simplifies constant expressions.
func (r rowSecurity) proves(ctx context.Context, condition string, values map[string]string) (bool, error) {
	var plans [1]struct{ Plan planNode }
	err := r.conn.QueryRow(ctx, fmt.Sprintf("EXPLAIN (FORMAT JSON) SELECT FROM (SELECT %s FROM json_populate_recordset(NULL::%s, '[]') t) %s WHERE (%s) IS NOT TRUE",
		r.rowWith(values), r.table, quote(r.catalog.table), condition)).Scan(&plans)
	if policyError(err) {
		return false, nil
	}
	return plans[0].Plan.OneTime == "false", err
}
