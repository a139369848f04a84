package event_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/examples/orders/event"
)

func TestAmount_KeepsItsDigits(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`"99.90"`: "99.90", `99.9`: "99.90", `99`: "99.00", `0.07`: "0.07", `"9999999999.99"`: "9999999999.99",
		// As a float64 this number of hundredths would be 1234567890.1100000143….
		`1234567890.11`: "1234567890.11",
	} {
		var a event.Amount
		require.NoError(t, json.Unmarshal([]byte(text), &a), text)
		require.Equal(t, want, a.String())
		back, err := json.Marshal(a)
		require.NoError(t, err)
		require.JSONEq(t, `"`+want+`"`, string(back))
		value, err := a.Value()
		require.NoError(t, err)
		var again event.Amount
		require.NoError(t, again.Scan([]byte(value.(string))))
		require.Equal(t, a, again)
	}
}

func TestAmount_Refuses(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`""`, `"."`, `"1."`, `".5"`, `-1`, `1e3`, `1.005`, `"12345678901"`, `null`, `true`, `"1,5"`, `" 1"`} {
		var body struct {
			A event.Amount `json:"a"`
		}
		require.Error(t, json.Unmarshal([]byte(`{"a":`+text+`}`), &body), text)
	}
	require.ErrorContains(t, new(event.Amount).Scan(1.5), "want text")
}
