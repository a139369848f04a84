package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/state"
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
	states        []event.State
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
	return diagnosis.Permission.New(l.thing(),
		fmt.Sprintf("row security does not let user %q %s", l.catalog.user, denied)).Then(r.remedy())
}

// policyError reports an error raised by a policy's expression, such as a setting that only the application sets.
func policyError(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && slices.Contains([]string{"22", "42", "P0"}, pg.Code[:2])
}

func (r rowSecurity) needs() []access {
	unsent := []event.State{event.StateNew, event.StateFailed}
	if r.claim == event.ClaimRows {
		unsent = append(unsent, event.StateSending)
	}
	needs := []access{{"read", "r", false, unsent}}
	if r.readOnly {
		return needs
	}
	written := append([]event.State{event.StateDead}, unsent[1:]...)
	if r.delete {
		needs = append(needs, access{"delete", "d", false, unsent})
	} else {
		written = append(written, event.StateSent)
	}
	if r.cols.Status != "" { // an updated row must also stay visible
		needs = append(needs, access{"update", "w", false, unsent}, access{"mark", "w", true, written}, access{"mark", "r", false, written})
	} else if r.mapped != nil && !r.delete {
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
				if r.cols.Status != "" {
					status = r.written(state)[r.cols.Status] + " AS " + quote(r.cols.Status)
				}
				rejected, err := r.rejects(ctx, condition, "SELECT "+status)
				if policyError(err) { // it refers to other columns
					dependsOnRow = true
					if a.command == "r" && state == event.StateNew { // the rows that it can see would pass
						continue
					}
					rejected, err = r.rejectsRows(ctx, condition, state)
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
	if hidden, err := r.hidesUnsent(ctx); err != nil || hidden {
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

// rewritesRows finds the triggers and generated columns that change a row after the relay has set its values.
const rewritesRows = `SELECT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = $1::oid AND tgtype & 19 = 19) -- BEFORE UPDATE FOR EACH ROW
	OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = $1::oid AND attgenerated <> '')`

// rejectsRows tries a condition on recent unsent rows, as the relay would write them in a state. Where their values
// cannot be predicted, it reports only a condition that fails whatever they are; a rejected mark is reported later.
func (r rowSecurity) rejectsRows(ctx context.Context, condition string, state event.State) (bool, error) {
	if r.cols.Status == "" && state != event.StateNew { // the row is the same in every state
		return false, nil
	}
	values, id, recent := r.written(state), r.col(r.cols.ID, ""), "TRUE"
	if r.mapped == nil && r.isInteger(r.cols.ID) { // LIMIT does not count hidden rows
		recent = fmt.Sprintf("%[1]s > (SELECT max(%[1]s)::int8 - %[2]d FROM %[3]s t)", id, policySample, r.table)
	}
	rejected, err := r.rejects(ctx, condition, fmt.Sprintf(
		"SELECT * FROM (SELECT %s, %s AS postrider_unsent FROM %s t WHERE %s ORDER BY %s DESC LIMIT %d) s WHERE postrider_unsent",
		r.rowWith(values), r.unsent().Condition, r.table, recent, id, policySample))
	if !rejected || state == event.StateNew {
		return rejected, err
	}
	var rewritten bool
	if err := r.conn.QueryRow(ctx, rewritesRows, r.catalog.oid).Scan(&rewritten); err != nil {
		return false, err
	}
	if topic := r.cols.KafkaTopic; !rewritten && (values[topic] == "" || !strings.Contains(condition, topic)) {
		return true, nil
	}
	delete(values, r.cols.KafkaTopic)
	return r.proves(ctx, "("+condition+") IS NOT TRUE", values)
}

// written returns the expressions that a mark assigns to columns, with examples for a receipt and an error.
func (r rowSecurity) written(to event.State) map[string]string {
	c := &r.cols
	values := map[string]string{c.Status: state.Word(r.is.Values, to)}
	switch to {
	case event.StateSent:
		values[c.SentAt], values[c.NextRetryAt], values[c.LastError] = r.now(c.SentAt), r.cleared(c.NextRetryAt), r.cleared(c.LastError)
		values[c.KafkaTopic], values[c.KafkaPartition], values[c.KafkaOffset] = "'topic'", "0", "1"
	case event.StateFailed:
		values[c.RetryCount], values[c.NextRetryAt], values[c.LastError] = r.attempts()+" + 1", r.now(c.NextRetryAt), "'error'"
	case event.StateDead:
		values[c.RetryCount], values[c.NextRetryAt], values[c.LastError] = r.attempts()+" + 1", r.never(), "'error'"
	}
	if to != event.StateNew {
		values[c.UpdatedAt] = r.now(c.UpdatedAt)
	}
	delete(values, "")
	return values
}

// rowWith is a select list for the readable columns of alias t, with some replaced.
func (r rowSecurity) rowWith(values map[string]string) string {
	var columns []string
	for _, c := range r.catalog.columns {
		if value, ok := values[c.name]; ok {
			columns = append(columns, fmt.Sprintf("(%s)::%s AS %s", value, c.sqlType, quote(c.name)))
		} else if c.canSelect {
			columns = append(columns, r.col(c.name, ""))
		}
	}
	return strings.Join(columns, ", ")
}

// remedy opens this table to the relay's user and changes nothing for other users.
func (r rowSecurity) remedy() diagnosis.Text {
	name, command := "postrider_"+r.catalog.user, "ALL"
	if r.readOnly {
		command = "SELECT"
	}
	for slices.ContainsFunc(r.policies, func(p policy) bool { return p.Name == name }) {
		name = "all_" + name
	}
	fix := diagnosis.Say("if only Postrider logs in as this user, run as the table's owner: ").
		SQL(fmt.Sprintf("CREATE POLICY %s ON %s FOR %s TO %s USING (true)", quote(name), r.table, command, quote(r.catalog.user)))
	for _, p := range r.policies {
		if p.Permissive || p.Command == "a" || r.readOnly && p.Command != "r" && p.Command != "*" {
			continue
		}
		fix = fix.SQL("; ALTER POLICY " + quote(p.Name) + " ON " + r.table)
		for _, clause := range [][2]string{{"USING", p.Using}, {"WITH CHECK", p.Check}} {
			if clause[1] != "" {
				fix = fix.SQL(fmt.Sprintf(" %s (CASE WHEN current_user = %s THEN true ELSE %s END)", clause[0], lit(r.catalog.user), clause[1]))
			}
		}
	}
	return fix
}
