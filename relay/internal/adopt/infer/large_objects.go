package infer

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// checkLargeObjects looks for columns that hold a large object's number in place of its contents. m is nil if the
// mapping has failed, which such a payload can cause.
func (in *inference) checkLargeObjects(ctx context.Context, m *mapping.Mapping) {
	if in.dialect != outbox.Postgres {
		return
	}
	for _, c := range in.columns {
		read := m != nil && slices.Contains(m.Inputs, c.name)
		message := read && slices.Contains(in.inputsOf(m, mapping.Payload), c) || !read && in.passedOver(c)
		if in.ignored[c] || !message && (!read || c.kind != text && c.sqlType != "oid") {
			continue
		}
		n := in.largeObjects(ctx, c)
		// Business ids are often numbers, and can equal those of unrelated large objects.
		all, identifier := n == len(c.values), !message && m.Identifies(c.name)
		const cause = "are numbers of large objects, as Hibernate's @Lob writes them, and the relay does not read their contents"
		switch {
		case n == 0:
		case all && !identifier:
			in.ask("the sampled values of "+c.name+" "+cause,
				diagnosis.Say("remove @Lob from the field, so that the service writes the value itself"),
				diagnosis.Say("then convert the existing rows, as the owner of the large objects: ").SQL(in.inlineObjects(c)),
				diagnosis.Say("or, if the numbers are the real values, add "+in.keepFlags(c)))
		case all || !identifier:
			in.warn("%d of %d sampled values of %s %s; unless that is a coincidence, see docs/reference/mapping.md#large-objects-postgresql",
				n, len(c.values), c.name, cause)
		}
	}
}

// passedOver reports whether an unmapped column might have become the payload or the headers, had it not held numbers.
func (in *inference) passedOver(c *column) bool {
	named := &column{kind: text, forms: c.forms, comment: c.comment}
	if !in.given[columnKeys+"payload"] {
		if best, _ := payloadRole.best(append(filter(in.columns, func(o *column) bool { return o == in.mapped("payload") }), named)); slices.Contains(best, named) {
			return true
		}
	}
	return !in.has(columnKeys+"headers") && headersRole.fits(named)
}

// largeObjects counts the sampled values that are numbers of large objects. It needs no privilege on the objects.
func (t *table) largeObjects(ctx context.Context, c *column) int {
	numbers := filter(c.values, func(v string) bool {
		_, err := strconv.ParseUint(v, 10, 32)
		return err == nil
	})
	if numbers == nil || t.list(ctx, "SELECT 1 WHERE has_table_privilege('pg_largeobject_metadata', 'SELECT')") == nil {
		return 0
	}
	found := t.list(ctx, "SELECT oid::text FROM pg_largeobject_metadata WHERE oid IN ("+strings.Join(numbers, ", ")+")")
	return len(filter(numbers, func(v string) bool { return slices.Contains(found, v) }))
}

// inlineObjects returns SQL that replaces the numbers in c with the contents, and skips values that were written directly.
func (t *table) inlineObjects(c *column) string {
	widen := fmt.Sprintf("ALTER TABLE %s ALTER %s TYPE text", t.quoted(), t.ident(c))
	contents := "convert_from(lo_get(" + t.ident(c) + "::text::oid), 'UTF8')"
	if c.kind != text {
		return widen + " USING " + contents
	}
	update := fmt.Sprintf("UPDATE %s SET %s = %s WHERE %[2]s IN (SELECT oid::text FROM pg_largeobject_metadata)", t.quoted(), t.ident(c), contents)
	if c.sqlType == "text" {
		return update
	}
	return widen + "; " + update
}

// keepFlags returns the flags that silence a question about c. An ignored column keeps its field only if that is given.
func (in *inference) keepFlags(c *column) string {
	flags := ignoreFlag(c)
	for _, s := range in.Settings {
		if strings.HasPrefix(s.Key, columnKeys) && s.Text() == c.name {
			value := c.name
			if s.Key == columnKeys+"payload" { // Otherwise the relay would reject the numbers too.
				value = "text(" + value + ")"
			}
			flags += " " + setFlag(s.Key, value)
		}
	}
	return flags
}
