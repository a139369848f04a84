// Package largeobject keeps the number of a PostgreSQL large object from being published as a payload. Hibernate's @Lob
// stores such a number in a text column, in place of the text.
package largeobject

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// firstNumber is the lowest that PostgreSQL gives to an object of a user.
const firstNumber = 16384

// Possible reports whether a table's payloads need checking. takesNumber reports whether @Lob can write to a column,
// which it cannot if that is json or bytea.
func Possible(m *mapping.Mapping, takesNumber func(column string) bool) bool {
	return !m.Table.Own && slices.ContainsFunc(m.WholePayloadColumns(), takesNumber)
}

// Number returns 0 unless the event's payload looks like the number of a large object.
func Number(e *event.Event) uint32 {
	const digits = 10
	if len(e.Payload) == 0 || len(e.Payload) > digits || e.Payload[0] == '0' || e.Malformed != nil {
		return 0
	}
	n, err := strconv.ParseUint(string(e.Payload), 10, 32)
	if err != nil || n < firstNumber {
		return 0
	}
	return uint32(n)
}

// Denied reports whether a query has failed because the user may not list the large objects. By default, every user may.
func Denied(err error) bool { return db.SQLState(err) == "42501" }

const realNumbers = "if the numbers are the real payloads, write outbox.columns.payload as text(COLUMN)"

var (
	errNumber = errors.New("payload: is the number of a large object, as Hibernate's @Lob writes it; " +
		"store the text itself, as in docs/reference/mapping.md#large-objects-postgresql; " + realNumbers)
	errUnknown = errors.New("payload: may be the number of a large object, which this user cannot check; " +
		"GRANT SELECT ON pg_largeobject_metadata to it; " + realNumbers)
)

// Reject makes those events malformed whose payload is the number of an existing large object. scalar runs a query for
// one text, and is called only if a payload is a number.
func Reject(events []*event.Event, scalar func(query string) (string, error)) error {
	var numbers []string
	for _, e := range events {
		if Number(e) != 0 {
			numbers = append(numbers, string(e.Payload))
		}
	}
	if numbers == nil {
		return nil
	}
	list, err := scalar("SELECT coalesce(string_agg(oid::text, ','), '') FROM pg_catalog.pg_largeobject_metadata " +
		"WHERE oid = ANY ('{" + strings.Join(numbers, ",") + "}')")
	if err != nil && !Denied(err) {
		return fmt.Errorf("look for large objects: %w", err)
	}
	found := strings.Split(list, ",")
	for _, e := range events {
		switch {
		case Number(e) == 0:
		case err != nil:
			e.Malformed = errUnknown
		case slices.Contains(found, string(e.Payload)):
			e.Malformed = errNumber
		}
	}
	return nil
}
