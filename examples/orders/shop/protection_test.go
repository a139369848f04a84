package shop_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/examples/orders/databasetest"
	"github.com/postrider/postrider/examples/orders/event"
	"github.com/postrider/postrider/outbox"
)

func TestShop_StoresThePhoneNumberEncrypted(t *testing.T) {
	t.Parallel()
	databasetest.Each(t, func(t *testing.T, url string) {
		s := open(t, url)
		code, answer := s.do(t, "POST", "/orders", "", strings.Replace(teapot, "{", `{"phone": "+1 555 0100",`, 1))
		require.Equal(t, http.StatusCreated, code, answer)

		var id, stored string
		require.NoError(t, s.db.QueryRowContext(t.Context(), `SELECT event_id, payload FROM outbox_events`).Scan(&id, &stored))
		require.NotContains(t, stored, "555 0100")
		keys, err := event.Keys("")
		require.NoError(t, err)
		plain, err := keys.Decrypt(id, []byte(stored))
		require.NoError(t, err)
		require.Contains(t, string(plain), `"phone":"+1 555 0100"`)
	})
}

func TestTransforms_RejectAnEventThatBreaksItsSchema(t *testing.T) {
	t.Parallel()
	transforms, err := event.Transforms("")
	require.NoError(t, err)
	_, err = outbox.New(outbox.SQLite, outbox.Options{Transforms: transforms}).Statements(t.Context(),
		outbox.Event{AggregateType: event.AggregateType, AggregateID: "o-1", Type: event.OrderCreated, Payload: []byte(`{}`)})
	require.ErrorContains(t, err, "required")
}
