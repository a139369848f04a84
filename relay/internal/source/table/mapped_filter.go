package table

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

const (
	// maxFailedIDs is the number of failed and dead rows above which a scan replaces their lookup by id.
	maxFailedIDs = 20_000
	// maxSubstrings is the number of substring searches above which decoding every row is faster.
	maxSubstrings = 20
)

var uuidText = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

func (a adminTable) Candidates(ctx context.Context, f event.Filter) (string, []any, error) {
	parts := []string{a.selected()}
	if len(f.EventIDs) > 0 {
		parts = append(parts, a.mayHave(f.EventIDs, mapping.EventID))
	}
	for _, term := range []struct {
		value  string
		fields []mapping.Field
	}{
		{f.Type, []mapping.Field{mapping.EventType}}, {f.AggregateType, []mapping.Field{mapping.AggregateType}},
		{f.Topic, []mapping.Field{mapping.Topic}}, {f.Key, keyFields},
	} {
		if term.value == "" {
			continue
		}
		if !slices.ContainsFunc(term.fields, a.m.Has) {
			return "", nil, sqlstore.NotMapped(a.Table, term.fields[0].String())
		}
		condition := a.mayHave([]string{term.value}, term.fields...)
		if term.fields[0] == mapping.Topic && !a.SQL().HasOwnTopic() {
			condition = "(" + condition + " OR " + a.Redirected() + ")"
		}
		parts = append(parts, condition)
	}
	if f.Error != "" {
		parts = append(parts, fmt.Sprintf("(%s <> '' OR %s <> '')", a.col(a.m.Columns.LastError), a.withCompanion("c.last_error")))
	}
	within, err := a.SQL().Within(ctx, f.Period)
	if err != nil {
		return "", nil, err
	}
	failed, err := a.amongFailed(ctx, f.States)
	return strings.Join(append(parts, within, failed), " AND "), nil, err
}

func (a adminTable) CompareTime(column, operator string, micros int64) string {
	if _, untyped := a.formats[column]; untyped {
		return fmt.Sprint(a.micros(column), " ", operator, " ", micros)
	}
	return a.col(column) + " " + operator + " " + a.timeValue(column, fmt.Sprint(micros))
}

// amongFailed lists the rows that may be in states that few rows have, so that finding them does not read the
// backlog. It is TRUE for other states.
func (a adminTable) amongFailed(ctx context.Context, states []event.State) (string, error) {
	var queries []string
	for _, wanted := range states {
		switch wanted {
		case event.StateAbandoned, event.StateSending: // Only the table shows a claim.
		case event.StateFailed, event.StateDead, event.StateDiscarded:
			if a.hasCompanion {
				queries = append(queries, fmt.Sprintf("SELECT row_id FROM %s WHERE state = '%s'", a.companion, wanted))
			}
		default:
			return "TRUE", nil
		}
		if word := state.Word(a.states, wanted); len(a.ownValues(word)) > 0 {
			queries = append(queries, fmt.Sprintf("SELECT %s FROM %s t WHERE %s", a.rowID(), a.Table, a.hasStatus(word)))
		} else if wanted == event.StateFailed {
			queries = append(queries, fmt.Sprintf("SELECT %s FROM %s t WHERE %s AND %s", a.rowID(), a.Table, a.markedAs(), a.rules().ShowsFailure()))
		}
	}
	var ids []event.RowID
	for _, query := range queries {
		found, err := a.rowIDs(ctx, fmt.Sprintf("%s LIMIT %d", query, maxFailedIDs))
		if err != nil {
			return "", err
		}
		ids = append(ids, found...)
	}
	if len(states) == 0 || len(ids) >= maxFailedIDs || a.rematched {
		return "TRUE", nil
	}
	if a.storedIDs == "" {
		return a.rowsIn(ids), nil
	}
	current, err := a.respelled(ctx, ids)
	return a.rowsIn(append(ids, current...)), err
}

// mayHave is a condition that holds at least for the rows in which one of the fields has one of the values.
func (a adminTable) mayHave(values []string, fields ...mapping.Field) string {
	var terms []string
	equal := map[string][]string{}
	for _, value := range values {
		for _, f := range fields {
			clues, ok := a.m.Clues(f, value)
			if !ok {
				return "TRUE"
			}
			for _, clue := range clues {
				switch {
				case !a.searchable(clue) || len(terms) > maxSubstrings:
					return "TRUE"
				case clue.Part:
					terms = append(terms, a.contains(clue.Column, clue.Text)+" OR "+a.contains(clue.Column, `\`))
				default:
					expr, literals := a.spellings(clue.Column, clue.Text)
					equal[expr] = append(equal[expr], literals...)
				}
			}
		}
	}
	for expr, literals := range equal {
		if len(literals) > 0 {
			terms = append(terms, expr+" IN ("+strings.Join(literals, ",")+")")
		}
	}
	return "(" + cmp.Or(strings.Join(terms, " OR "), "FALSE") + ")"
}

// searchable reports whether the server can compare the column with the text without a conversion error.
func (a adminTable) searchable(clue mapping.Clue) bool {
	charset := a.column(clue.Column).Charset
	narrow := charset != "" && charset != "utf8mb4"
	return !strings.ContainsFunc(clue.Text, func(r rune) bool { return r == 0 || r == '\uFFFD' || narrow && r > '~' })
}

func (a adminTable) contains(column, text string) string {
	part := a.sql.Literal(text)
	if a.kind(column) == db.KindBinary {
		part = a.sql.BytesLiteral(fmt.Sprintf("%x", text))
	}
	return a.sql.Contains(a.input(column), part)
}

// spellings returns the literals that the relay would read from the column as text, and the expression to compare
// them with. That is the bare column where possible, so that its index serves.
func (a adminTable) spellings(column, text string) (expr string, literals []string) {
	k, anyType := a.kind(column), a.sql.Traits().Untyped
	if !anyType && !slices.Contains([]db.Kind{db.KindText, db.KindInteger, db.KindUUID, db.KindBinary}, k) {
		return a.text(column), []string{a.sql.Literal(text)}
	}
	if anyType || k == db.KindText || k == db.KindUUID && uuidText.MatchString(text) {
		literals = append(literals, a.sql.Literal(text))
	}
	if (anyType || k == db.KindInteger) && db.IsInteger(text) {
		literals = append(literals, text)
	}
	if anyType || k == db.KindBinary {
		literals = append(literals, a.sql.BytesLiteral(fmt.Sprintf("%x", text)))
		if uuidText.MatchString(text) {
			literals = append(literals, a.sql.BytesLiteral(strings.ReplaceAll(text, "-", "")))
		}
	}
	return a.col(column), literals
}
