package shop_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/examples/orders/databasetest"
	"github.com/postrider/postrider/examples/orders/event"
	"github.com/postrider/postrider/examples/orders/shop"
)

// service is a shop behind HTTP, and a look into its tables.
type service struct {
	*shop.Shop
	db     *database.DB
	server *httptest.Server
}

func open(t *testing.T, url string) *service {
	t.Helper()
	set := databasetest.Open(t, url)
	s, err := shop.Open(t.Context(), shop.Options{Database: set})
	require.NoError(t, err)
	db, err := set.Of(t.Context(), shop.Service, "")
	require.NoError(t, err)
	server := httptest.NewServer(s.Handler())
	t.Cleanup(server.Close)
	return &service{s, db, server}
}

const teapot = `{"userId": 1001, "amount": "99.90", "currency": "EUR", "items": [{"sku": "TEA", "quantity": 2}, {"sku": "POT", "quantity": 1}, {"sku": "TEA", "quantity": 1}]}`

func (s *service) do(t *testing.T, method, path, key, body string) (code int, answer map[string]any) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, s.server.URL+path, strings.NewReader(body))
	require.NoError(t, err)
	r.Header.Set("Idempotency-Key", key)
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&answer))
	return resp.StatusCode, answer
}

// events are the types of an order's events, in the order in which they will be sent.
func (s *service) events(t *testing.T, no string) (types []string) {
	t.Helper()
	rows, err := s.db.QueryContext(t.Context(),
		database.Rebind(s.db.Dialect, `SELECT event_id, event_type, topic, payload FROM outbox_events WHERE aggregate_id = ? ORDER BY id`), no)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var id, kind, topic string
		var payload []byte
		require.NoError(t, rows.Scan(&id, &kind, &topic, &payload))
		var body event.Changed
		require.NoError(t, json.Unmarshal(payload, &body))
		types = append(types, kind)
		require.Equal(t, event.Changed{
			EventID: id, EventType: kind, OrderNo: no, UserID: 1001, Version: len(types), OccurredAt: body.OccurredAt,
		}, body)
		require.Equal(t, event.DefaultTopic, topic)
	}
	require.NoError(t, rows.Err())
	return types
}

func TestShop_PlaceOnce(t *testing.T) {
	t.Parallel()
	databasetest.Each(t, func(t *testing.T, url string) {
		s := open(t, url)
		code, answer := s.do(t, "POST", "/orders", "k-1", teapot)
		require.Equal(t, http.StatusCreated, code, answer)
		no := answer["orderNo"].(string)

		code, answer = s.do(t, "POST", "/orders", "k-1", strings.ReplaceAll(teapot, " ", "\n")) // the same in other words
		require.Equal(t, http.StatusOK, code)
		require.Equal(t, no, answer["orderNo"])
		code, _ = s.do(t, "POST", "/orders", "k-1", strings.Replace(teapot, "99.90", "99.91", 1))
		require.Equal(t, http.StatusUnprocessableEntity, code)
		n, err := s.Count(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, n)
		require.Equal(t, []string{event.OrderCreated}, s.events(t, no))

		code, answer = s.do(t, "GET", "/orders/"+no, "", "")
		require.Equal(t, http.StatusOK, code)
		require.Equal(t, map[string]any{
			"orderNo": no, "userId": 1001., "amount": "99.90", "currency": "EUR", "status": shop.Created, "version": 1.,
			"items": []any{map[string]any{"sku": "POT", "quantity": 1.}, map[string]any{"sku": "TEA", "quantity": 3.}},
		}, answer)

		for range 2 {
			code, _ = s.do(t, "POST", "/orders", "", teapot)
			require.Equal(t, http.StatusCreated, code, "without a key each is an order of its own")
		}
		code, answer = s.do(t, "POST", "/orders", "k-1", strings.Replace(teapot, "1001", "1002", 1))
		require.Equal(t, http.StatusCreated, code, "another user's key is another key")
		require.NotEqual(t, no, answer["orderNo"])
		n, err = s.Count(t.Context())
		require.NoError(t, err)
		require.Equal(t, 4, n)
	})
}

// TestShop_SameKeyAtOnce holds that the database decides, not a look before the insert.
func TestShop_SameKeyAtOnce(t *testing.T) {
	t.Parallel()
	databasetest.Each(t, func(t *testing.T, url string) {
		s := open(t, url)
		var wg sync.WaitGroup
		numbers := make([]string, 8)
		for i := range numbers {
			wg.Go(func() {
				no, _, err := s.Place(t.Context(), "k-1", request("10.00"))
				if err != nil {
					t.Error(err)
				}
				numbers[i] = no
			})
		}
		wg.Wait()
		for _, no := range numbers {
			require.Equal(t, numbers[0], no)
		}
		n, err := s.Count(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, n)
	})
}

// TestShop_DatabaseThatDoesNotAnswer holds a lock as long as the request waits: it ends by itself, and may be repeated.
func TestShop_DatabaseThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	s := open(t, databasetest.Fresh(t, "POSTRIDER_TEST_POSTGRES"))
	tx, err := s.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer tx.Rollback()
	_, err = tx.ExecContext(t.Context(), `LOCK TABLE orders`)
	require.NoError(t, err)
	code, answer := s.do(t, "POST", "/orders", "k-1", teapot)
	require.Equal(t, http.StatusServiceUnavailable, code, answer)
	require.NoError(t, tx.Rollback())
	code, answer = s.do(t, "POST", "/orders", "k-1", teapot)
	require.Equal(t, http.StatusCreated, code, answer)
}

func request(amount string) shop.Request {
	a, err := event.ParseAmount(amount)
	if err != nil {
		panic(err)
	}
	return shop.Request{UserID: 1001, Amount: a, Currency: "EUR", Items: []event.Item{{SKU: "TEA", Quantity: 1}}}
}

func TestShop_PaymentsAndCancellations(t *testing.T) {
	t.Parallel()
	databasetest.Each(t, func(t *testing.T, url string) {
		s := open(t, url)
		place := func(amount string) string {
			no, _, err := s.Place(t.Context(), "", request(amount))
			require.NoError(t, err)
			return no
		}
		early := place("20.00") // cancelled before anybody asks for money
		require.NoError(t, s.Cancel(t.Context(), early))
		paid, refused := place("10000.00"), place("10000.01")

		ctx, stop := context.WithCancel(t.Context())
		var collecting sync.WaitGroup
		for range 2 { // two processes
			collecting.Go(func() { s.Collect(ctx) })
		}
		defer collecting.Wait()
		defer stop()
		s.until(t, paid, shop.Paid)
		s.until(t, refused, shop.PaymentFailed)

		code, answer := s.do(t, "POST", "/orders/"+paid+"/cancel", "", "")
		require.Equal(t, http.StatusOK, code, answer)
		code, _ = s.do(t, "POST", "/orders/"+paid+"/cancel", "", "")
		require.Equal(t, http.StatusOK, code, "a second cancellation changes nothing")
		code, _ = s.do(t, "POST", "/orders/"+refused+"/cancel", "", "")
		require.Equal(t, http.StatusConflict, code)
		code, _ = s.do(t, "POST", "/orders/ORD-0/cancel", "", "")
		require.Equal(t, http.StatusNotFound, code)

		require.Equal(t, []string{event.OrderCreated, event.OrderCancelled}, s.events(t, early))
		require.Equal(t, []string{event.OrderCreated, event.OrderPaid, event.OrderCancelled}, s.events(t, paid))
		require.Equal(t, []string{event.OrderCreated, event.PaymentFailed}, s.events(t, refused))
	})
}

// TestShop_PaymentAgainstCancellation lets both come at once: one of them is first, and the other sees it.
func TestShop_PaymentAgainstCancellation(t *testing.T) {
	t.Parallel()
	databasetest.Each(t, func(t *testing.T, url string) {
		s := open(t, url)
		ctx, stop := context.WithCancel(t.Context())
		var collecting, cancelling sync.WaitGroup
		for range 2 {
			collecting.Go(func() { s.Collect(ctx) })
		}
		var numbers []string
		for range 50 {
			no, _, err := s.Place(t.Context(), "", request("20.00"))
			require.NoError(t, err)
			numbers = append(numbers, no)
			cancelling.Go(func() {
				if err := s.Cancel(t.Context(), no); err != nil {
					t.Error(err)
				}
			})
		}
		cancelling.Wait()
		stop()
		collecting.Wait()
		for _, no := range numbers {
			types := s.events(t, no) // which holds that the versions count without gaps
			require.Equal(t, event.OrderCancelled, types[len(types)-1], "what is cancelled is not paid")
		}
	})
}

func (s *service) until(t *testing.T, no, status string) {
	t.Helper()
	require.Eventually(t, func() bool {
		o, err := s.Order(t.Context(), no)
		return err == nil && o.Status == status
	}, 20*time.Second, 10*time.Millisecond)
}

// TestShop_RefusesWhatIsWrong also holds that a refused request leaves no trace.
func TestShop_RefusesWhatIsWrong(t *testing.T) {
	t.Parallel()
	s := open(t, "sqlite:"+t.TempDir())
	for body, want := range map[string]string{
		`{`: "read request",
		`{"userId": 1, "amount": 1.005, "currency": "EUR", "items": [{"sku": "A", "quantity": 1}]}`: "amount",
		`{"userId": 1, "amount": 1e2, "currency": "EUR", "items": [{"sku": "A", "quantity": 1}]}`:   "amount",
		`{"items": []}`: "userId must be positive; amount must be more than 0, such as \"99.90\"; currency must be three uppercase letters, such as EUR; items must have 1 to 100 entries",
		`{"userId": 1, "amount": 1, "currency": "EUR", "items": [{"sku": "", "quantity": 0}]}`:                                    "items[0].sku must have 1 to 64 characters and no leading or trailing spaces; items[0].quantity must be 1 to 10000",
		`{"userId": 1, "amount": 1, "currency": "EUR", "items": [{"sku": "TEA", "quantity": 1}, {"sku": "TEA ", "quantity": 1}]}`: "items[1].sku",
	} {
		code, answer := s.do(t, "POST", "/orders", "k", body)
		require.Equal(t, http.StatusBadRequest, code, body)
		require.Contains(t, answer["error"], want)
	}
	for _, key := range []string{strings.Repeat("k", 300), "\xff"} {
		code, _ := s.do(t, "POST", "/orders", key, teapot)
		require.Equal(t, http.StatusBadRequest, code)
	}
	n, err := s.Count(t.Context())
	require.NoError(t, err)
	require.Zero(t, n)
}
