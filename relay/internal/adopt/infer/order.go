package infer

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

var (
	timeValue = regexp.MustCompile(`^(\d{4}-\d\d-\d\d.*|\d{9,19}(\.\d+)?|0)$`)
	timeName  = regexp.MustCompile(`(at|edon|senton|time|date|timestamp|ts|created)$|^date`)
	timeAffix = regexp.MustCompile(`^(gmt|utc) | (utc|epoch|unix)$`)
	// sortableID matches UUIDv7 and ULID, which start with a time in this century.
	sortableID = regexp.MustCompile(`(?i)^(0[1-3][0-9a-f]{6}-[0-9a-f]{4}-7.{21}|0[1-3][0-9a-z]{24})$`)
)

// isTime also accepts times stored as text or as epoch integers.
func isTime(c *column) bool {
	if c.kind == timestamp {
		return true
	}
	return c.kind&temporal != 0 && every(c.values, timeValue.MatchString) &&
		(slices.ContainsFunc(c.forms, timeName.MatchString) || createdRole.fits(c) || timeAffix.MatchString(strings.Join(words(c.name), " ")) ||
			slices.ContainsFunc(c.values, func(v string) bool { return v != "0" }))
}

func isSerial(c *column) bool  { return c.serial }
func isInteger(c *column) bool { return c.kind == integer }

func listOf(columns []*column) string { return strings.Join(names(columns), ", ") }

// listed returns the columns that a setting names.
func (in *inference) listed(key string) (columns []*column) {
	for name := range strings.SplitSeq(in.value(key), ",") {
		if c := in.column(strings.TrimSpace(name)); c != nil {
			columns = append(columns, c)
		}
	}
	return columns
}

// writable is false for a column that identifies or orders the rows.
func (in *inference) writable(c *column) bool {
	return !slices.Contains(slices.Concat(in.listed("outbox.order_by"), in.listed(columnKeys+"id")), c)
}

func (in *inference) identity() []*column {
	switch serial := filter(in.columns, isSerial); {
	case in.has(columnKeys + "id"):
	case len(in.keys) > 0:
		in.set(columnKeys+"id", listOf(in.keys[0]), "primary or unique key")
	case len(serial) > 0:
		in.set(columnKeys+"id", serial[0].name, "numbered by the database; the table has no unique key")
	default:
		in.ask("has no primary key and no unique key on NOT NULL columns", diagnosis.Say("add --set outbox.columns.id=COLUMN, naming columns that identify a row"))
	}
	return in.listed(columnKeys + "id")
}

// insertTime finds a creation time under an unfamiliar or misleading name, such as MassTransit's SentTime.
// In a table with no known marker, a nullable time could be the marker and is skipped.
func (in *inference) insertTime(marked bool) *column {
	found := in.free(func(c *column) bool {
		always := setOnInsert(c) || marked && in.alwaysSet(c) && !sentAtRole.fits(c) && !sendAtRole.fits(c)
		return isTime(c) && always && !benignRole.fits(c) && !unrelatedTimeRole.fits(c) && !dueRole.fits(c)
	})
	if len(found) != 1 || in.has(columnKeys+"created_at") {
		return nil
	}
	return in.assign("created_at", found[0], "the only time that every insert sets")
}

// order returns the columns that best reflect the order of writing, or nil.
func (in *inference) order(id []*column, created *column) ([]*column, string) {
	serial := filter(in.columns, isSerial)
	sequence, _ := sequenceRole.best(in.free(in.filled))
	if version := in.column("version"); version != nil && isInteger(version) && in.numbersEvents(version) {
		sequence = append(sequence, version)
	}
	numeric := len(id) > 0 && every(id, isInteger)
	switch {
	case in.has("outbox.order_by"):
		return in.listed("outbox.order_by"), ""
	case len(id) > 1 && id[0].sqlType == "xid8":
		return id, "the primary key starts with the transaction id"
	case len(serial) > 0:
		return serial[:1], "numbered by the database"
	case len(sequence) > 0 && in.numbersEvents(sequence[0]):
		return sequence[:1], "a sequence number in a unique key"
	case created != nil && len(sequence) > 0:
		return []*column{created, sequence[0]}, "the creation time, with a sequence number to break ties"
	case created != nil && numeric:
		return []*column{created}, "the creation time; the application assigns the ids, possibly in blocks"
	case created != nil:
		return []*column{created}, "the creation time; the database numbers no column"
	case len(sequence) > 0:
		return sequence[:1], "named like a sequence number"
	case numeric:
		return id, "an integer key, which the application assigns"
	case len(id) == 1 && in.sampled > 0 && every(id[0].values, sortableID.MatchString):
		return id, "the sampled ids are UUIDv7 or ULID, which sort by time"
	}
	return nil, ""
}

// numbersEvents reports whether c is unique in the table, or within each aggregate.
func (in *inference) numbersEvents(c *column) bool {
	return slices.ContainsFunc(in.keys, func(key []*column) bool {
		return slices.Contains(key, c) && every(key, func(k *column) bool { return k == c || aggregateIDRole.fits(k) || aggregateRole.fits(k) })
	})
}

func (in *inference) timeZone(times ...*column) {
	for _, c := range times {
		if c != nil && c.kind == timestamp && in.dialect != outbox.SQLite && strings.Contains(fold(c.name+" "+c.initial), "utc") {
			in.set("outbox.time_zone", "UTC", "the name or default of "+c.name)
		}
	}
}

func (in *inference) orderBy(ctx context.Context, id, order []*column, evidence string) {
	switch {
	case in.has("outbox.order_by"), len(id) == 0, order == nil && in.logOnly():
	case order == nil:
		in.ask("no column gives the order in which rows were written",
			diagnosis.Say("add --set outbox.order_by=COLUMN, or --set outbox.order_by=none to publish in any order"),
			diagnosis.Say("or, "+in.orderRemedy(ctx)),
			diagnosis.Say(in.logRemedy()))
	case len(id) == 1 && isInteger(id[0]) && slices.Equal(in.listed(columnKeys+"id"), order) && (id[0].serial || in.value("relay.claim") == "rows"): // the default
	case in.logOnly() || in.recordsOrder(ctx, id, order):
		in.set("outbox.order_by", listOf(order), evidence)
	default:
		in.ask("no column records the order in which rows were written; the nearest is "+listOf(order)+" ("+evidence+")",
			diagnosis.Say(in.orderRemedy(ctx)), diagnosis.Say(in.logRemedy()),
			diagnosis.Say("or, to accept that events of one key are reordered if they are equal in it or come from different hosts, add "+setFlag("outbox.order_by", listOf(order))),
			diagnosis.Say("or, if order does not matter, add --set outbox.order_by=none"))
		in.set("outbox.order_by", listOf(order), evidence) // so that the later checks ask nothing more about it
	}
}

func (in *inference) logRemedy() string {
	if in.dialect == outbox.SQLite {
		return ""
	}
	return "or read the change log, which is in commit order: --set relay.source=tail --set relay.after_send=leave"
}

// recordsOrder is false for a time alone, and for ids that the application assigns.
func (in *inference) recordsOrder(ctx context.Context, id, order []*column) bool {
	if len(order) == 1 && isTime(order[0]) {
		return in.hasRowID(ctx) // It breaks ties, and one host's clock gives the times.
	}
	return order[0].serial || order[0].sqlType == "xid8" || !slices.Equal(id, order)
}

func (in *inference) hasRowID(ctx context.Context) bool {
	return in.dialect == outbox.SQLite && in.list(ctx, "SELECT 1 FROM pragma_table_list(?) WHERE wr", in.name) == nil
}

var fraction = regexp.MustCompile(`:\d\d(\.\d+)`)

// parseExactTime is parseTime with the fraction of a second.
func parseExactTime(value string) time.Time {
	var part time.Duration
	if digits := fraction.FindStringSubmatch(value); digits != nil {
		part, _ = time.ParseDuration("0" + digits[1] + "s")
	}
	return parseTime(value).Add(part)
}

// checkIDOrder asks if the newest rows show that ids do not give the order. A column with a default may still get its values
// from the application. Log-only mode needs the order too, for its snapshot.
func (in *inference) checkIDOrder(ctx context.Context, cfg *config.Loaded, m *mapping.Mapping) {
	id, created := in.column(m.ID[0]), in.column(m.Columns.CreatedAt)
	key := cmp.Or(in.column(m.Columns.MessageKey), in.column(m.Columns.AggregateID))
	if in.has("outbox.order_by") || in.logOnly() && cfg.Relay.Snapshot == config.SnapshotNever || cfg.Table().Own || len(m.ID) > 1 || id == nil || !isInteger(id) || created == nil || key == nil {
		return
	}
	keyText := in.asText(key)
	if aggregate := in.column(m.Columns.AggregateID); aggregate != nil {
		keyText = "COALESCE(" + keyText + ", " + in.asText(aggregate) + ")"
	}
	var sample []mapping.IDSample
	for _, row := range in.query(ctx, fmt.Sprintf("SELECT %s, %s, %s FROM %s WHERE %[2]s IS NOT NULL ORDER BY %[5]s DESC LIMIT %[6]d",
		in.asText(id), keyText, in.asText(created), in.quoted(), in.ref(id), sampleRows)) {
		sample = append(sample, mapping.IDSample{ID: number(row[0]), Key: row[1], Created: parseExactTime(row[2])})
	}
	if problem := mapping.IDBlocks(sample, time.Second); problem != "" {
		in.ask(problem, diagnosis.Say("to publish in the order of the creation time, add "+setFlag("outbox.order_by", created.name)),
			diagnosis.Say("if the ids do give the order, add "+setFlag("outbox.order_by", id.name)))
	}
}
