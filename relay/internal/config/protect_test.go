package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
)

func loadFieldRule(rule, columns string) (*config.Loaded, error) {
	return config.Load(config.Options{File: "-", Stdin: strings.NewReader("protect.rules: [{" + rule + "}]\noutbox.columns: {" + columns + "}\n")})
}

func TestFieldRulesThatWouldNotProtectAreRejected(t *testing.T) {
	for _, c := range [][3]string{
		{"event_type: Paid", "", "protect.rules[0]"},
		{"event_type: Paid, mask: a b", "", "protect.rules[0]"},
		{"event_type: Paid, masks: card", "", "did you mean"},
		{"event_type: Paid, encrypt: card", "", "needs protect.encryption_key_file"},
		{"event_type: Paid, hash: card", "", "needs protect.hash_key_file"},
		{"event_type: Paid, mask: card", `event_type: "-"`, "never matches"},
		{"event_type: Paid, mask: user", "message_key: payload$.user.email", "outbox.columns.message_key would publish"},
		{"event_type: Paid, mask: card", "payload: body$.data, headers: body", "outbox.columns.headers would publish"},
		{"event_type: Paid, mask: email", `payload: '"payload"', message_key: payload$.email`, "would publish"},
		{"event_type: Paid, mask: email", "message_key: '`PAYLOAD`$.email'", "would publish"},
		{"event_type: Paid, mask: email", `payload: 'body | "data"?', aggregate_id: 'coalesce(id, data$["email"])'`, "would publish"},
		{"event_type: Paid, mask: email", "message_key: payload$.Email", "would publish"},
		{"event_type: Paid, keep: [], mask: name", "", "keep: lists no fields"},
		{"event_type: Paid, keep: null, mask: name", "", "keep: lists no fields"},
		{`event_type: Paid, keep: "${env:FIELDS:-}", mask: name`, "", "keep: lists no fields"},
		{`event_type: "Order%", mask: name`, "", "use an exact type"},
		{`event_type: "^Order.+", mask: name`, "", "use an exact type"},
		{`event_type: "${event_type}", mask: name`, "", "use an exact type"},
	} {
		_, err := loadFieldRule(c[0], c[1])
		assert.ErrorContains(t, err, c[2], c[0]+" "+c[1])
	}
}

func TestDroppingAMappedFieldIsANotice(t *testing.T) {
	l, err := loadFieldRule("event_type: Paid, drop: meta, mask: card", "message_key: payload$.meta.key")
	require.NoError(t, err)
	require.Contains(t, strings.Join(l.Notices, "\n"), "outbox.columns.message_key still publishes")
}

func TestEncoderDoesNotIgnoreFieldRules(t *testing.T) {
	l, err := loadFieldRule("event_type: Paid, mask: card", "")
	require.NoError(t, err)
	encoder := l.Encoder()
	_, failure := encoder.Encode(&event.Event{Type: "Paid", Payload: []byte(`{"card":1}`)}, record.Destination{})
	require.NotNil(t, failure)
}

func TestARuleMayListSeveralTypes(t *testing.T) {
	l, err := loadFieldRule("event_type: [Created, Paid], drop: card", "")
	require.NoError(t, err)
	require.Equal(t, "Created, Paid", l.Protect.Rules[0].EventType)
}

// config print writes every action of a rule, and its output is used as a configuration file.
func TestAPrintedRuleWithoutKeepLoads(t *testing.T) {
	l, err := loadFieldRule("event_type: Paid, keep: [], drop: [], mask: [card], hash: [], encrypt: []", "")
	require.NoError(t, err)
	require.Empty(t, l.Protect.Rules[0].Keep)
}
