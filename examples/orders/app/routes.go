package app

import (
	"context"
	"net/http"

	"github.com/postrider/postrider/examples/orders/broker"
	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/examples/orders/downstream"
	"github.com/postrider/postrider/examples/orders/shop"
)

// routes adds to the shop's own:
//
//	GET  /effects               how many orders there are and each service has applied, counted in its own tables
//	GET  /metrics, /readyz      of the consumers in this process
//	GET  /livez                 200
//	POST /broker/stop | start   an outage of the embedded Kafka, and its end
//	POST /carrier/stop | start  the same of the carrier that fulfilment depends on, with an embedded Kafka only
//	POST /crash                 the end of the process, with an embedded Kafka only
func (o Options) routes(ctx context.Context, set *database.Set, s *shop.Shop, embedded *broker.Broker) (http.Handler, error) {
	counts, err := effects(ctx, set, s)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("/orders", s.Handler())
	mux.Handle("/orders/", s.Handler())
	mux.HandleFunc("GET /livez", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /effects", func(w http.ResponseWriter, r *http.Request) {
		all, err := counts(r.Context())
		if err != nil {
			o.Logger.Error("cannot count effects", "error", err.Error())
			shop.Reply(w, http.StatusServiceUnavailable, map[string]string{"error": "the database is unavailable"})
			return
		}
		shop.Reply(w, http.StatusOK, all)
	})
	o.health.routes(mux)
	if embedded == nil {
		return mux, nil
	}
	mux.Handle("POST /carrier/stop", o.carrier.set(false))
	mux.Handle("POST /carrier/start", o.carrier.set(true))
	if o.Crash != nil {
		mux.HandleFunc("POST /crash", func(http.ResponseWriter, *http.Request) { o.Crash() })
	}
	stop := func(context.Context) error { embedded.Stop(); return nil }
	for path, act := range map[string]func(context.Context) error{"POST /broker/stop": stop, "POST /broker/start": embedded.Resume} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			// The listener outlives the request.
			if err := act(ctx); err != nil {
				shop.Reply(w, http.StatusServiceUnavailable, map[string]string{"error": err.Error()})
				return
			}
			o.Logger.Warn("embedded Kafka toggled by an HTTP request", "up", embedded.Up())
			shop.Reply(w, http.StatusOK, map[string]bool{"up": embedded.Up()})
		})
	}
	return mux, nil
}

// effects returns what counts the orders of every service.
func effects(ctx context.Context, set *database.Set, s *shop.Shop) (func(context.Context) (map[string]int, error), error) {
	counts := map[string]func(context.Context) (int, error){shop.Service: s.Count}
	for _, name := range downstream.Names() {
		service, db, err := downstream.Open(ctx, set, name)
		if err != nil {
			return nil, err
		}
		counts[name] = func(ctx context.Context) (int, error) { return service.Applied(ctx, db.DB) }
	}
	return func(ctx context.Context) (map[string]int, error) {
		all := map[string]int{}
		for name, count := range counts {
			n, err := count(ctx)
			if err != nil {
				return nil, err
			}
			all[name] = n
		}
		return all, nil
	}, nil
}
