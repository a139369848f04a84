package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
)

func TestMapping_ListsAndValuesSurvivePrinting(t *testing.T) {
	t.Parallel()
	l, problems := load(t, `outbox:
  preset: none
  columns: {id: [tx, n], payload: 'body$["a.b"]', topic: last_segment(url), status: done}
  states: {new: [false, null], sent: true}
  where: {tenant: ["a, b", "null"], deleted_at: null}
  on_sent.expires: now + 1d
`, config.Options{Environ: []string{"POSTRIDER_OUTBOX_ORDER_BY=[at, n]"}})
	require.Empty(t, problems)
	want := event.Table{
		Name: "outbox", AfterSend: "mark", OrderBy: "at, n", States: event.States{New: "false, NULL", Sent: "true"},
		Columns: event.Columns{ID: "tx, n", EventID: "tx, n", Payload: `body$["a.b"]`, Topic: "last_segment(url)", Status: "done"},
		Where:   event.ColumnValues{"deleted_at": {nil}, "tenant": {new("a, b"), new("null")}}, OnSent: event.ColumnValues{"expires": {new("now + 1d")}},
	}
	require.Equal(t, want, l.Table())
	again, problems := load(t, l.YAML(false), config.Options{})
	require.Empty(t, problems)
	require.Equal(t, want, again.Table())

	router := again.Router()
	_, failure := router.Route(&event.Event{})
	require.NotNil(t, failure, "a row without a topic has no default")
}

func TestMapping_Problems(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"columns: {message_key: $.id}":           "JSON path without a column",
		"columns: {message_key: payload$..id}":   "step 1",
		"columns: {message_key: payload->>'id'}": "payload$.orderId",
		"columns: {topic: last_segment(url}":     "closing parenthesis",
		"columns: {status: payload$.state}":      "only record fields",
		"columns: {event_id: =x}":                "cannot be a constant",
		"columns: {id: [a, a]}":                  "twice",
		"order_by: created_at DESC":              "ascending",
		"states: {new: [NEW, SENT]}":             "same value as outbox.states.new",
		"states: {new: null}":                    "use [null]",
		"where: tenant = 1":                      "SQL is not accepted",
		"where: {tenant: []}":                    "no value",
		"on_sent: {expires: now + 24}":           "invalid time",
		"on_sent: {STATUS: NEW}":                 "outbox.columns.status",
		"preset: spring-modulith":                "set topic",
	} {
		_, problems := load(t, "outbox: {"+text+"}", config.Options{})
		require.Contains(t, problems, want, text)
	}
}
