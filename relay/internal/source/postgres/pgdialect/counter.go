package pgdialect

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// sequenceOf is the oid of the sequence that numbers column $2 of table $1, whether or not the column owns it.
const sequenceOf = `coalesce(pg_get_serial_sequence($1::text, $2::text)::regclass::oid, (
	SELECT min(s.seqrelid) FROM pg_attribute a JOIN pg_attrdef f ON (f.adrelid, f.adnum) = (a.attrelid, a.attnum)
	JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = f.oid JOIN pg_sequence s ON s.seqrelid = d.refobjid
	WHERE a.attrelid = $1::text::regclass AND a.attname = $2::text))`

// Counter includes the numbers that a sequence skips, because Hibernate fills them in.
func (p postgres) Counter(ctx context.Context, query db.Query, table, column string) (c db.Counter, err error) {
	rows, err := query(ctx, `SELECT seqrelid::regclass::text, quote_ident(current_user),
			has_sequence_privilege(seqrelid, 'SELECT')::text, has_sequence_privilege(seqrelid, 'USAGE')::text,
			CASE WHEN has_sequence_privilege(seqrelid, 'SELECT, USAGE') THEN (pg_sequence_last_value(seqrelid) + (seqincrement - 1)::numeric)::text END
		FROM pg_sequence WHERE seqincrement > 0 AND seqrelid = `+sequenceOf, table, column)
	if err != nil || len(rows) == 0 {
		return c, err
	}
	r, name := rows[0], rows[0][0].String
	c.Raise = func(above int64) diagnosis.Text {
		return diagnosis.SQL(fmt.Sprintf("SELECT setval(%s, %d)", p.Literal(name), above))
	}
	switch {
	case r[4].Valid:
		c.Known, c.Reached = true, r.Int(4)
	case r[2].String == "true": // The function has no value from a restart until the sequence is next used.
		if rows, err = query(ctx, "SELECT (last_value - (NOT is_called)::int)::text FROM "+name); err == nil {
			c.Known, c.Reached = true, rows[0].Int(0)
		}
	case r[3].String != "true":
		c.Grant = "GRANT SELECT ON SEQUENCE " + name + " TO " + r[1].String
	}
	return c, err
}
