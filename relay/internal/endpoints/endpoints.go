// Package endpoints hands an api.Server's routes and readiness to an embedded relay. They travel in the context of
// api.Listen, because package api is public and whatever it exported for this purpose would be permanent.
package endpoints

import (
	"context"
	"net/http"
)

// Set is what a server offers, whether or not it listens.
type Set struct {
	Handler http.Handler // everything that the listener serves
	Paths   []string     // of health, metrics and status, which ignore the console's prefix
	Ready   func() error // nil when /readyz answers 200

	Started func() error // The server asks it for /readyz?started.
}

type key struct{}

// Capture returns a context with which api.Listen and api.ListenAll fill in the returned Set.
func Capture(ctx context.Context, started func() error) (context.Context, *Set) {
	set := &Set{Started: started}
	return context.WithValue(ctx, key{}, set), set
}

// From returns the Set to fill in, or nil.
func From(ctx context.Context) *Set {
	set, _ := ctx.Value(key{}).(*Set)
	return set
}
