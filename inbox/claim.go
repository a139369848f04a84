package inbox

import "github.com/postrider/postrider/outbox"

// Statement is an SQL statement with its parameters.
type Statement struct {
	Query string
	Args  []any
}

// Claim returns the statements that note events or fail, and the transaction with them: for who sends a whole transaction
// in one round trip and cannot look at an answer before the rest is done. One of them fails when the group has noted one of
// the events before, and when a record is from before the horizon. Apply tells then which it was, in another transaction.
//
// It returns nil when only Take or Apply can tell: for wrong options, for ids that cannot be noted or are there twice, and
// for records that are older than half an hour on another database than PostgreSQL, where nothing but a look finds out
// whether they are from before the horizon. There, a record without a Time is not compared with the horizon.
func (b *Inbox) Claim(records []Record) []Statement {
	if b.err != nil || len(records) == 0 {
		return nil
	}
	ids, err := b.distinct(records)
	if err != nil || len(ids) < len(records) || len(ids) > maxTake {
		return nil
	}
	var claim Statement
	if len(ids) == 1 {
		claim = Statement{b.claim, b.table.args(b.group, ids[0])}
	} else {
		claim.Query, claim.Args = b.table.claimMany(b.group, ids)
	}
	checked := make([]bool, len(records))
	for i, r := range records {
		from, _, _ := b.since(r)
		checked[i] = b.table.dialect == outbox.Postgres || from.Unix() >= 0
	}
	oldest := b.oldest(records, checked)
	if b.takeBack == "" || oldest < 0 {
		return []Statement{claim}
	}
	from, age, _ := b.since(records[oldest])
	switch {
	case age < surelyNewer:
		return []Statement{claim}
	case b.table.dialect != outbox.Postgres:
		return nil
	}
	return []Statement{claim, {b.horizon.refuse(), []any{b.horizonGroup(), b.horizon.stamp(from)}}}
}

// refuse returns the statement that fails when a time is before a group's horizon. SQL has no statement that raises an
// error, so a text that says why is read as a number; it depends on the row, so that it is not read while planning. As with
// takeBack it is a statement of its own, after the note.
func (h *horizon) refuse() string {
	return "SELECT CASE WHEN horizon > " + h.time("$2") + " THEN CAST('event is from before the horizon of ' || consumer_group AS int) END FROM " +
		h.quoted + " WHERE consumer_group = $1"
}
