package app_test

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/examples/orders/downstream"
	"github.com/postrider/postrider/examples/orders/event"
	"github.com/postrider/postrider/examples/orders/shop"
)

// settled waits until every service has done what the orders ask for, and nothing else.
func (e *example) settled() {
	e.t.Helper()
	set, err := database.Open(e.databaseURL())
	require.NoError(e.t, err)
	defer set.Close()
	within(e.t, 60*time.Second, func() error { return e.audit(set) })
	require.Equal(e.t, e.equal(), e.effects())
}

func (e *example) databaseURL() string {
	if e.o.DatabaseURL != "" {
		return e.o.DatabaseURL
	}
	return "sqlite:" + e.at.Directory
}

// audit compares the tables of every service with the orders.
func (e *example) audit(set *database.Set) error {
	want := map[string][]string{} // by service
	add := func(service, format string, args ...any) {
		want[service] = append(want[service], fmt.Sprintf(format, args...))
	}
	points := map[int64]int64{}
	orders := e.orders(set)
	if len(orders) != e.placed {
		return fmt.Errorf("%d orders, want %d", len(orders), e.placed)
	}
	for _, o := range orders {
		shipment, outcome, back := "READY", "OPEN", false
		switch o.Status {
		case shop.Created:
			return fmt.Errorf("order %s waits for its payment", o.OrderNo)
		case shop.PaymentFailed:
			shipment, outcome, back = "STOPPED", "FAILED", true
		case shop.Cancelled:
			shipment, outcome, back = "STOPPED", "CANCELLED", true
		}
		verdict := "PASS"
		if o.Amount >= 5_000_00 {
			verdict = "REVIEW"
		}
		add("fulfilment", "%s %s", o.OrderNo, shipment)
		add("contacts", "%s 555-0100", o.OrderNo)
		add("risk", "%s %s %s", o.OrderNo, verdict, outcome)
		add("search", "%s %s %s %d", o.OrderNo, o.Amount, o.Status, o.Version)
		pieces := 3 // as place asks for
		points[o.UserID] += o.Amount.Whole()
		if back {
			pieces = 0
			points[o.UserID] -= o.Amount.Whole()
		}
		add("inventory", "%s %d", o.OrderNo, pieces)
	}
	for user, n := range points {
		add("points", "%d %d", user, n)
	}
	queries := map[string][2]string{ // the service whose database it is, and the query
		"fulfilment": {"fulfilment", `SELECT order_no, state FROM shipments`},
		"contacts":   {"fulfilment", `SELECT order_no, phone FROM shipment_contacts`},
		"risk":       {"risk", `SELECT order_no, verdict, outcome FROM risk_assessments`},
		"search":     {"search", `SELECT order_no, amount, status, version FROM order_search`},
		"inventory":  {"inventory", `SELECT order_no, SUM(quantity) FROM stock_movements GROUP BY order_no`},
		"points":     {"points", `SELECT user_id, SUM(points) FROM points_entries GROUP BY user_id`},
	}
	for _, name := range downstream.Names() { // nobody has put an event aside
		queries["parked by "+name] = [2]string{name, `SELECT consumer_group, event_id FROM inbox_parked`}
	}
	for name, query := range queries {
		got := e.lines(set, query[0], query[1])
		slices.Sort(got)
		slices.Sort(want[name])
		if !reflect.DeepEqual(got, want[name]) {
			return fmt.Errorf("%s has\n%v, want\n%v", name, got, want[name])
		}
	}
	return nil
}

func (e *example) orders(set *database.Set) (orders []shop.Order) {
	db, err := set.Of(e.t.Context(), shop.Service, "")
	require.NoError(e.t, err)
	rows, err := db.QueryContext(e.t.Context(), `SELECT order_no, user_id, amount, status, version FROM orders`)
	require.NoError(e.t, err)
	defer rows.Close()
	for rows.Next() {
		var o shop.Order
		require.NoError(e.t, rows.Scan(&o.OrderNo, &o.UserID, &o.Amount, &o.Status, &o.Version))
		orders = append(orders, o)
	}
	require.NoError(e.t, rows.Err())
	return orders
}

// lines reads a query's rows as text.
func (e *example) lines(set *database.Set, service, query string) (lines []string) {
	_, db, err := downstream.Open(e.t.Context(), set, service)
	require.NoError(e.t, err)
	rows, err := db.QueryContext(e.t.Context(), query)
	require.NoError(e.t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(e.t, err)
	for rows.Next() {
		values, places := make([]string, len(columns)), make([]any, len(columns))
		for i := range values {
			places[i] = &values[i]
		}
		require.NoError(e.t, rows.Scan(places...))
		line := values[0]
		for _, v := range values[1:] {
			line += " " + v
		}
		lines = append(lines, line)
	}
	require.NoError(e.t, rows.Err())
	return lines
}

// deliverAgain writes each record of the topic a second time, as a relay that crashed between sending and marking
// does, and waits until every group has passed them.
func (e *example) deliverAgain() {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.t.Context(), 60*time.Second)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(e.at.Kafka), kgo.ConsumeTopics(e.o.Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	require.NoError(e.t, err)
	defer client.Close()
	created := map[string]bool{}
	var copies []*kgo.Record
	for len(created) < e.placed {
		fetches := client.PollFetches(ctx)
		require.NoError(e.t, fetches.Err0())
		for _, r := range fetches.Records() {
			copies = append(copies, &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers})
			for _, h := range r.Headers {
				if h.Key == "event_type" && string(h.Value) == event.OrderCreated {
					created[string(r.Key)] = true
				}
			}
		}
	}
	require.NoError(e.t, client.ProduceSync(ctx, copies...).FirstErr())
	admin := kadm.NewClient(client)
	var groups []string
	for _, name := range downstream.Names() {
		groups = append(groups, e.o.GroupPrefix+name)
	}
	within(e.t, 60*time.Second, func() error {
		lags, err := admin.Lag(ctx, groups...)
		if err != nil {
			return err
		}
		for _, group := range groups {
			of := lags[group]
			if err := of.Error(); err != nil || of.Lag.Total() != 0 {
				return fmt.Errorf("group %s is %d records behind: %w", group, of.Lag.Total(), err)
			}
		}
		return nil
	})
}

// deleteTopics leaves a shared cluster as it was.
func (e *example) deleteTopics() {
	e.halt()
	client, err := kgo.NewClient(kgo.SeedBrokers(e.o.Kafka))
	require.NoError(e.t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	topics, groups := []string{e.o.Topic, e.o.Outbox + ".postrider"}, []string{e.o.Outbox + ".postrider"}
	for _, name := range downstream.Names() {
		groups = append(groups, e.o.GroupPrefix+name)
		for _, suffix := range []string{".dead", ".replay", ".retry.1", ".retry.2"} {
			topics = append(topics, e.o.GroupPrefix+name+suffix)
		}
	}
	_, _ = admin.DeleteTopics(context.Background(), topics...)
	_, _ = admin.DeleteGroups(context.Background(), groups...)
}
