package table

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// sampleRows bounds what a startup check reads.
const sampleRows = 10_000

// checks collects the problems of one opening.
type checks struct {
	ctx      context.Context
	readOnly bool
	report   *preflight.Report
	problems []error
}

// run reports whether a check has passed. One that is relayOnly is left out for a read-only store, and doctor goes on
// after it has failed.
func (c *checks) run(id string, relayOnly bool, check func(context.Context) error) (passed bool) {
	if relayOnly && c.readOnly {
		return true
	}
	failure := check(c.ctx)
	c.add(preflight.Run(c.report, []preflight.Check{{ID: id, RelayOnly: relayOnly, Run: func() error { return failure }}}))
	return failure == nil
}

func (c *checks) add(err error) {
	if err != nil {
		c.problems = append(c.problems, err)
	}
}

// lacksOnlyPrivileges is also true if there is no problem.
func (c *checks) lacksOnlyPrivileges() bool {
	return !slices.ContainsFunc(c.problems, func(err error) bool { return !isDenied(err) })
}

// check reports all problems that it can find in one run. unresolved is the error of resolve.
func (s *Store) check(ctx context.Context, unresolved error, mapped bool) error {
	c := &checks{ctx: ctx, readOnly: s.options.ReadOnly, report: s.options.Report}
	if !c.run("database.server", true, s.db.CheckServer) && len(c.problems) > 0 {
		return c.problems[0]
	}
	if !c.run("table.columns", false, func(context.Context) error { return unresolved }) {
		if s.m != nil && !s.m.Extended && s.options.Report == nil {
			c.run("table.states", false, s.checkPlainStates)
			c.run("table.types", false, s.checkTypes)
		}
		return preflight.Join(c.problems...)
	}
	s.diagnoses.Warn(s.m.IDWarnings()...)
	if mapped {
		s.checkMapped(c)
	} else {
		s.checkPlain(ctx, c)
	}
	return preflight.Join(c.problems...)
}

func (s *Store) checkMapped(c *checks) {
	c.run("table.mode", true, s.checkClaim)
	valid := c.run("table.states", false, s.checkValues)
	if c.run("table.privileges", false, s.checkRead) {
		valid = c.run("table.types", false, s.checkTypes) && c.run("table.types", false, s.learnFormats) && c.run("table.mode", false, s.checkMarker) && valid
		valid = c.run("table.ids", false, s.checkID) && valid
	} else {
		valid = false
	}
	c.run("table.privileges", true, s.checkWrite)
	if s.hasCompanion {
		valid = c.run("table.privileges", false, s.ensureCompanion) && valid
	}
	if valid || len(s.orderColumns()) == 0 {
		c.run("table.ids", false, s.checkOrder)
	}
	if valid {
		c.run("table.types", false, s.checkBackdating)
		c.run("table.row-security", false, s.checkPolicies)
	}
	if c.lacksOnlyPrivileges() && !s.hasCompanion {
		c.run("table.privileges", true, s.ensureCompanion)
	}
	s.adviseIndex(c.ctx)
}

func (s *Store) usage(reason string, fix diagnosis.Text) error {
	return diagnosis.Usage.New("table "+s.Table, reason).Then(fix)
}

func (s *Store) warn(format string, args ...any) {
	s.diagnoses.Warn("table " + s.Table + ": " + fmt.Sprintf(format, args...))
}

func (s *Store) checkClaim(context.Context) error {
	if s.options.Claim == event.ClaimRows {
		return s.usage("cannot be used with relay.claim: rows, which needs an integer id and plain status and retry columns", diagnosis.Say("set relay.claim to lanes or single"))
	}
	return nil
}

// checkMarker refuses a mapping under which rows would be sent again, or never.
func (s *Store) checkMarker(ctx context.Context) error {
	switch s.m.Marker {
	case mapping.ByNullTime:
		return s.findZeroTimes(ctx)
	case mapping.ByStatus:
		return nil
	}
	switch column, err := s.sentColumn(ctx); {
	case err != nil:
		return err
	case column != "":
		fix := diagnosis.Say("set outbox.columns.sent_at: " + column + ", relay.after_send: mark (if the column is set on insert, map it as created_at instead)")
		if statusName.MatchString(column) || sentFlagName.MatchString(column) {
			fix = diagnosis.Say("set outbox.columns.status: " + column + ", and outbox.states to its values\nor generate a mapping: ").Run("postrider config init FILE --from-table NAME")
		}
		return s.usage(fmt.Sprintf("has no status column mapped, so rows that column %q records as sent would be published again", column), fix)
	case !s.deletes():
		return s.usage("has no status column to distinguish sent rows from new ones", diagnosis.Say("set outbox.columns.status or outbox.columns.sent_at\n"+
			"or, if no row has been published yet, set relay.after_send: delete, which publishes and deletes every row"))
	}
	return nil
}

// findZeroTimes sets zeroUnsent only where it is needed, because the wider condition cannot use an index as well.
// Otherwise a row with a zero time is reported as unknown.
func (s *Store) findZeroTimes(ctx context.Context) (err error) {
	column := s.m.Columns.SentAt
	if s.zeroUnsent = !s.column(column).Nullable; !s.zeroUnsent && !slices.ContainsFunc(s.Indexes, func(x db.Index) bool { return x.Partial }) {
		s.zeroUnsent, err = s.exists(ctx, s.Table+" t WHERE "+s.isZeroTime(column))
	}
	if s.zeroUnsent {
		s.diagnoses.Note(fmt.Sprintf("rows with a zero time in column %q are taken as unsent", column))
	}
	return err
}

func (s *Store) timeColumns() []string {
	c := &s.m.Columns
	columns := []string{c.CreatedAt, c.UpdatedAt, c.SentAt, c.NextRetryAt}
	for _, a := range s.m.OnSent {
		if a.Now {
			columns = append(columns, a.Column)
		}
	}
	return slices.DeleteFunc(columns, func(column string) bool { return column == "" })
}

func (s *Store) checkTypes(context.Context) error {
	var problems []error
	need := func(key, column, what string, kinds ...db.Kind) {
		if column != "" && !s.sql.Traits().Untyped && !slices.Contains(kinds, s.kind(column)) {
			problems = append(problems, s.usage(fmt.Sprintf("column %q is %s, but is mapped as %s", column, s.column(column).FullType, what),
				diagnosis.Say("correct outbox."+key)))
		}
	}
	c := &s.m.Columns
	need("columns.retry_count", c.RetryCount, "a retry count", db.KindInteger)
	need("columns.last_error", c.LastError, "an error text", db.KindText)
	need("columns.kafka_topic", c.KafkaTopic, "a topic name", db.KindText)
	need("columns.kafka_partition", c.KafkaPartition, "a partition number", db.KindInteger)
	need("columns.kafka_offset", c.KafkaOffset, "an offset", db.KindInteger)
	for _, column := range s.timeColumns() {
		need("columns or outbox.on_sent", column, "a time", db.KindInstant, db.KindLocalTime, db.KindInteger, db.KindText)
	}
	if s.column(c.Payload).Type == "oid" {
		problems = append(problems, s.usage(fmt.Sprintf("column %q refers to a large object, which the relay does not read", c.Payload), diagnosis.Say("store payloads as text, JSON or bytea")))
	}
	if s.Zone != "" && slices.ContainsFunc(s.timeColumns(), func(column string) bool { return s.kind(column) == db.KindLocalTime }) {
		s.diagnoses.Note(fmt.Sprintf("table %s has timestamps without a time zone; interpreting them as %s (outbox.time_zone)", s.Table, s.Zone))
	}
	return preflight.Join(problems...)
}

// checkValues checks every configured value against its column.
func (s *Store) checkValues(ctx context.Context) error {
	var problems []error
	if status := s.m.Columns.Status; status != "" {
		// Presets name values that this table may never need.
		if diagnosis.As(s.checkValue(ctx, "", status, mapping.Single(s.states.Sending))) != nil {
			s.states.Sending = ""
		}
		if s.deletes() && diagnosis.As(s.checkValue(ctx, "", status, mapping.Single(s.states.Sent))) != nil {
			s.states.Sent = ""
		}
		if len(s.m.Pending) == 0 || len(s.ownValues(s.states.Sent)) == 0 && !s.deletes() {
			problems = append(problems, s.usage("needs different status values for new and sent rows", diagnosis.Say("set outbox.states.new and outbox.states.sent")))
		}
		problems = append(problems, s.checkValue(ctx, "states.new", status, s.m.Pending))
		for _, name := range []event.State{event.StateSent, event.StateFailed, event.StateDead} {
			problems = append(problems, s.checkValue(ctx, "states."+strings.ToLower(string(name)), status, mapping.Single(state.Word(s.states, name))))
		}
	}
	for _, c := range s.m.Where {
		problems = append(problems, s.checkValue(ctx, "where", c.Column, c.Values))
	}
	for _, a := range s.m.OnSent {
		if slices.Contains(s.m.ID, a.Column) || a.Column == s.m.Columns.Status || a.Value.Null && !s.column(a.Column).Nullable {
			problems = append(problems, s.usage(fmt.Sprintf("column %q cannot be set to that value when a row is sent", a.Column), diagnosis.Say("remove it from outbox.on_sent")))
		} else if !a.Now {
			problems = append(problems, s.checkValue(ctx, "on_sent", a.Column, []mapping.Value{a.Value}))
		}
	}
	return preflight.Join(problems...)
}

func (s *Store) checkValue(ctx context.Context, key, column string, values []mapping.Value) error {
	for _, v := range values {
		if v.Null {
			continue
		}
		reason, err := s.db.CheckValue(ctx, column, s.spelled(column, v.Text))
		if err != nil {
			return fmt.Errorf("check the values of column %q: %w", column, err)
		}
		if reason != "" {
			return s.usage(fmt.Sprintf("column %q does not allow %q: %s", column, v.Text, reason), diagnosis.Say("set outbox."+key+" to the table's own value"))
		}
	}
	return nil
}

// uniqueIndex returns an index that makes the columns unique, or nil.
func (s *Store) uniqueIndex(columns []string) *db.Index {
	for _, x := range s.Indexes {
		if x.Unique && !x.Partial && !slices.ContainsFunc(x.Columns, func(c string) bool { return !slices.Contains(columns, c) }) {
			return &x
		}
	}
	return nil
}

func (s *Store) checkID(context.Context) error {
	index := s.uniqueIndex(s.m.ID)
	if index == nil {
		return s.usage(fmt.Sprintf("has no unique index on %s, so marking one row could mark another", strings.Join(s.m.ID, ", ")),
			diagnosis.Say("set outbox.columns.id to all columns of the primary key or of a unique index"))
	}
	s.idIndex = s.sql.ForceIndex(index.Name)
	for _, column := range s.m.ID {
		if s.kind(column) == db.KindFloat || s.column(column).Type == "bit" {
			return s.usage(fmt.Sprintf("id column %q is %s, which cannot be matched exactly", column, s.column(column).FullType), diagnosis.Say("set outbox.columns.id to another unique column"))
		}
	}
	return nil
}

func (s *Store) checkRead(ctx context.Context) error {
	columns := slices.Concat(s.m.ID, s.m.Inputs, s.order, s.timeColumns(), []string{s.m.Columns.Status, s.m.Columns.RetryCount})
	for _, c := range s.m.Where {
		columns = append(columns, c.Column)
	}
	return s.checkReadable(ctx, columns)
}

func (s *Store) checkReadable(ctx context.Context, columns []string) error {
	return s.checkPrivilege(ctx, "SELECT", s.Table, "SELECT "+db.Join(columns, ", ", s.col)+" FROM "+s.Table+" t")
}

func (s *Store) checkWrite(ctx context.Context) error {
	sets := s.retryValues(event.StateFailed)
	if !s.deletes() {
		maps.Copy(sets, s.sentValues(nil))
	}
	if delete(sets, ""); len(sets) > 0 {
		sets = s.complete(sets)
	}
	return s.checkWritable(ctx, slices.Sorted(maps.Keys(sets)))
}

// checkWritable checks the privileges for updating the columns, and for deleting rows if sent ones are deleted.
func (s *Store) checkWritable(ctx context.Context, columns []string) (err error) {
	if s.deletes() {
		err = s.checkPrivilege(ctx, "DELETE", s.Table, "DELETE FROM "+s.Table)
	}
	if len(columns) == 0 {
		return err
	}
	sets := db.Join(columns, ", ", func(column string) string { return s.sql.Quote(column) + " = " + s.sql.Quote(column) })
	return preflight.Join(err, s.checkPrivilege(ctx, "UPDATE ("+db.Join(columns, ", ", s.sql.Quote)+")", s.Table, "UPDATE "+s.Table+" SET "+sets))
}

// checkPrivilege has the server plan statements, which checks privileges but fires no trigger.
func (s *Store) checkPrivilege(ctx context.Context, privilege, table string, statements ...string) error {
	if s.sql.Traits().Embedded {
		return nil
	}
	for _, statement := range statements {
		if _, _, err := s.scalar(ctx, "EXPLAIN "+statement+" WHERE FALSE"); s.db.Denied(err) {
			return diagnosis.Permission.New("table "+table,
				fmt.Sprintf("user %s needs %s on it", s.User, privilege)).Wrap(err).SQL(fmt.Sprintf("GRANT %s ON %s TO %s", privilege, table, s.User))
		} else if err != nil && (table != s.Table || !s.db.PolicyFailed(err)) {
			return fmt.Errorf("check access to table %s: %w", table, err)
		}
	}
	return nil
}

func (s *Store) checkPolicies(ctx context.Context) error {
	c := &s.m.Columns
	unsent := db.Unsent{Condition: s.unsent(), Marker: cmp.Or(c.Status, c.SentAt)}
	if s.m.Marker == mapping.ByStatus {
		unsent.SentAt = c.SentAt
		for _, v := range slices.Concat(s.m.Pending, s.ownValues(s.states.Sending), s.ownValues(s.states.Failed), s.ownValues(s.states.Dead)) {
			unsent.Values = append(unsent.Values, s.value(c.Status, v))
		}
	} else if s.m.Marker == mapping.ByNullTime && !s.zeroUnsent {
		unsent.Values = []string{"NULL"}
	}
	warnings, err := s.db.CheckUnsent(ctx, s.m.ID[0], unsent)
	s.diagnoses.Warn(warnings...)
	return err
}
