package postgres

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

func (l *layout) isInteger(name string) bool {
	c, _ := l.catalog.column(name)
	return slices.Contains([]string{"int2", "int4", "int8", "xid8"}, c.kind)
}

func (l *layout) eventColumn() string { return cmp.Or(l.cols.EventID, l.cols.ID) }

// eventID is the event id as text, with its prefix.
func (l *layout) eventID() string {
	id := l.text(l.eventColumn())
	if l.binary.eventID {
		id = l.bytes(l.cols.EventID)
	}
	if l.prefix != "" {
		id = "(" + lit(l.binary.eventID.encode(l.prefix)) + " || " + id + ")"
	}
	if l.binary.eventID { // marks compare an empty id as ''
		return "coalesce(nullif(" + id + ", '')::text, '')"
	}
	return id
}

var uuidText = regexp.MustCompile(`^[[:xdigit:]]{8}(-?[[:xdigit:]]{4}){3}-?[[:xdigit:]]{12}$`)

// hasEventID compares in the column's own type, so that its index is used. It omits ids that the type would reject.
func (l *layout) hasEventID(ids []string, bind func(any) string) string {
	c, _ := l.catalog.column(l.eventColumn())
	column, typ, valid := l.col(c.name, ""), c.kind, func(string) bool { return true }
	switch c.kind {
	case "uuid":
		valid = uuidText.MatchString
	case "int2", "int4", "int8":
		typ, valid = "int8", func(id string) bool { _, err := strconv.ParseInt(id, 10, 64); return err == nil }
	case "bytea", "bpchar":
	default:
		column, typ = l.text(c.name), "text"
	}
	values := []string{}
	for _, id := range ids {
		if id = strings.TrimPrefix(l.binary.eventID.decode(id), l.prefix); valid(id) {
			values = append(values, l.binary.eventID.encode(id))
		}
	}
	return column + " = ANY (" + bind(values) + "::text[]::" + typ + "[])"
}

// tag is event.Event.Tag as text, or "".
func (l *layout) tag() string {
	tag := sqlstore.TagExpr(outbox.Postgres, &l.cols, l.claim, func(name string) backend.Ref {
		ref := backend.Ref{Expr: l.col(name, "")}
		if c, _ := l.catalog.column(name); c.kind == "timestamptz" {
			ref.Kind = backend.KindInstant
		}
		return ref
	})
	if tag == "" {
		return ""
	}
	return tag + "::text"
}

// taggedID is eventID, behind the tag and a colon if there is one.
func (l *layout) taggedID() string {
	if l.tag() == "" {
		return l.eventID()
	}
	return l.tag() + " || ':' || " + l.eventID()
}

// eventParam is what a mark compares with the row; see sameEvent.
func (l *layout) eventParam(o *event.Outcome) string {
	if l.tagged {
		return o.Tag
	}
	return o.EventID
}
