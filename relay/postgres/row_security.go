package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay"
)

// policy is a row security policy that applies to the relay's user.
type policy struct {
	Name, Command string // Command is pg_policy.polcmd
	Permissive    bool
	Using, Check  string // "" if absent
}

// access is something that the policies must allow for rows in the given states.
type access struct {
	verb, command string
	newRow        bool // WITH CHECK applies
	states        []string
}

const policiesQuery = `SELECT polname::text, polcmd::text, polpermissive,
		coalesce(pg_get_expr(polqual, polrelid), ''), coalesce(pg_get_expr(polwithcheck, polrelid), '')
		FROM pg_policy WHERE polrelid = $1::oid
		AND EXISTS (SELECT FROM unnest(polroles) r WHERE CASE WHEN r = 0 THEN true ELSE pg_has_role(r, 'USAGE') END) ORDER BY 1`

// policySample bounds the rows on which policies are tried at start.
const policySample = 100_000

// rowSecurity checks the policies without writing to the table. PostgreSQL reports no error when a policy
// hides a row from SELECT, UPDATE or DELETE, so the relay would miss events or fail to mark them.
type rowSecurity struct {
	*layout
	conn     *pgx.Conn
	policies []policy
	readOnly bool
}

func (l *layout) checkRowSecurity(ctx context.Context, conn *pgx.Conn, readOnly bool) error {
	if !l.catalog.rowSecurity {
		return nil
	}
	return l.checkPolicies(ctx, conn, readOnly)
}

func (l *layout) checkPolicies(ctx context.Context, conn *pgx.Conn, readOnly bool) error {
	rows, _ := conn.Query(ctx, policiesQuery, l.catalog.oid)
	policies, err := pgx.CollectRows(rows, pgx.RowToStructByPos[policy])
	if err != nil {
		return fmt.Errorf("read the policies of table %s: %w", l.table, err)
	}
	r := rowSecurity{l, conn, policies, readOnly}
	denied, err := r.denied(ctx)
	if policyError(err) {
		denied = "evaluate its policies: " + err.Error()
	} else if err != nil {
		return fmt.Errorf("check the policies of table %s: %w", l.table, err)
	}
	if denied == "" {
		return nil
	}
	return &relay.SetupError{Kind: relay.SetupPermission, Thing: l.thing(),
		Reason: fmt.Sprintf("row security does not let user %q %s", l.catalog.user, denied), Fix: r.remedy()}
}

// policyError reports an error raised by a policy's expression, such as a setting that only the application sets.
func policyError(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && slices.Contains([]string{"22", "42", "P0"}, pg.Code[:2])
}

func (r rowSecurity) needs() []access {
	unsent := []string{r.new, r.failed}
	if r.claim == relay.ClaimRows {
		unsent = append(unsent, r.sending)
	}
	needs := []access{{"read", "r", false, unsent}}
	if r.readOnly {
		return needs
	}
	written := append([]string{r.dead}, unsent[1:]...)
	if r.delete {
		needs = append(needs, access{"delete", "d", false, unsent})
	} else {
		written = append(written, r.sent)
	}
	if r.cols.Status != "" { // an updated row must also stay visible
		needs = append(needs, access{"update", "w", false, unsent}, access{"mark", "w", true, written}, access{"mark", "r", false, written})
	} else if r.mappedPending != "" && !r.delete {
		needs = append(needs, access{"update", "w", false, unsent})
	}
	return needs
}

// conditions returns the expressions that must all hold: any permissive policy, and each restrictive one.
func (r rowSecurity) conditions(a access) []string {
	conditions := []string{"false"}
	for _, p := range r.policies {
		expr := p.Using
		if a.newRow && p.Check != "" {
			expr = p.Check
		}
		switch {
		case expr == "" || p.Command != "*" && p.Command != a.command:
		case !p.Permissive:
			conditions = append(conditions, expr)
		case expr == "true" || conditions[0] == "true":
			conditions[0] = "true"
		default:
			conditions[0] += " OR (" + expr + ")"
		}
	}
	return conditions
}

// denied returns what the policies prevent, or "". It warns if the answer may differ for future rows.
func (r rowSecurity) denied(ctx context.Context) (string, error) {
	dependsOnRow := false
	for _, a := range r.needs() {
		for _, condition := range r.conditions(a) {
			for _, state := range a.states {
				status := ""
				if state != "" {
					status = state + " AS " + quote(r.cols.Status)
				}
				rejected, err := r.rejects(ctx, condition, "SELECT "+status)
				if policyError(err) { // it refers to other columns
					dependsOnRow = true
					rejected, err = r.rejects(ctx, condition, r.sample(state))
				}
				if err != nil && !policyError(err) {
					return "", err
				}
				if rejected {
					return a.verb + " every event", nil
				}
			}
		}
	}
	if !dependsOnRow {
		return "", nil
	}
	if hidden, err := r.hidesRows(ctx); err != nil || hidden {
		return "read every event", err
	}
	r.warnings = append(r.warnings, fmt.Sprintf("%s: row security for user %q depends on row contents, and events that it hides later will not be relayed or counted",
		r.thing(), r.catalog.user))
	return "", nil
}

func (r rowSecurity) rejects(ctx context.Context, condition, rows string) (rejected bool, err error) {
	err = r.conn.QueryRow(ctx, fmt.Sprintf("SELECT EXISTS (SELECT FROM (%s) %s WHERE (%s) IS NOT TRUE)",
		rows, quote(r.catalog.table), condition)).Scan(&rejected)
	return rejected, err
}

// sample selects recent unsent rows as they would be in the given state.
func (r rowSecurity) sample(state string) string {
	var columns []string
	for _, c := range r.catalog.columns {
		switch {
		case c.name == r.cols.Status:
			columns = append(columns, state+" AS "+quote(c.name))
		case c.name == r.cols.SentAt && state != "" && state == r.sent:
			columns = append(columns, r.now(c.name)+" AS "+quote(c.name))
		case c.canSelect:
			columns = append(columns, quote(c.name))
		}
	}
	return fmt.Sprintf("SELECT * FROM (SELECT %s, %s AS postrider_unsent FROM %s t ORDER BY %s DESC LIMIT %d) s WHERE postrider_unsent",
		strings.Join(columns, ", "), cmp.Or(r.mappedPending, r.open()), r.table, quote(r.cols.ID), policySample)
}

// scanNode is a node of EXPLAIN's output.
type scanNode struct {
	Relationship string  `json:"Parent Relationship"`
	Removed      float64 `json:"Rows Removed by Filter"`
	Rows         float64 `json:"Actual Rows"`
	Loops        float64 `json:"Actual Loops"`
	OneTime      string  `json:"One-Time Filter"`
	Plans        []scanNode
}

func (n scanNode) filters() bool {
	if n.Relationship == "InitPlan" || n.Relationship == "SubPlan" { // a policy's own subquery
		return false
	}
	scanned := slices.ContainsFunc(n.Plans, func(c scanNode) bool { return c.Relationship == "Outer" && c.Loops > 0 })
	return n.Removed > 0 || n.OneTime != "" && n.Loops > 0 && n.Rows == 0 && !scanned || slices.ContainsFunc(n.Plans, scanNode.filters)
}

// hidesRows reports whether a plain scan drops rows. Only EXPLAIN ANALYZE tells a hidden row from a missing one.
func (r rowSecurity) hidesRows(ctx context.Context) (bool, error) {
	var plans []struct{ Plan scanNode }
	err := pgx.BeginFunc(ctx, r.conn, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL enable_seqscan = on; SET LOCAL enable_indexscan = off; SET LOCAL enable_bitmapscan = off;
			SET LOCAL enable_partition_pruning = off; SET LOCAL max_parallel_workers_per_gather = 0`); err != nil {
			return err
		}
		return tx.QueryRow(ctx, fmt.Sprintf("EXPLAIN (ANALYZE, TIMING OFF, FORMAT JSON) SELECT FROM %s LIMIT %d", r.table, policySample)).Scan(&plans)
	})
	return len(plans) > 0 && plans[0].Plan.filters(), err
}

// remedy opens this table to the relay's user and changes nothing for other users.
func (r rowSecurity) remedy() string {
	name, command := "postrider_"+r.catalog.user, "ALL"
	if r.readOnly {
		command = "SELECT"
	}
	for slices.ContainsFunc(r.policies, func(p policy) bool { return p.Name == name }) {
		name = "all_" + name
	}
	fix := fmt.Sprintf("if only Postrider logs in as this user, run as the table's owner: CREATE POLICY %s ON %s FOR %s TO %s USING (true)",
		quote(name), r.table, command, quote(r.catalog.user))
	for _, p := range r.policies {
		if p.Permissive || p.Command == "a" || r.readOnly && p.Command != "r" && p.Command != "*" {
			continue
		}
		fix += fmt.Sprintf("; ALTER POLICY %s ON %s", quote(p.Name), r.table)
		for _, clause := range [][2]string{{"USING", p.Using}, {"WITH CHECK", p.Check}} {
			if clause[1] != "" {
				fix += fmt.Sprintf(" %s (CASE WHEN current_user = %s THEN true ELSE %s END)", clause[0], lit(r.catalog.user), clause[1])
			}
		}
	}
	return fix
}
