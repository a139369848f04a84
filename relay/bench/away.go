package main

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/bench/internal/delay"
)

// distantDatabase starts a proxy that adds a round trip, and returns the URL that reaches the database through it.
func distantDatabase(ctx context.Context, direct string, trip time.Duration) (string, error) {
	u, err := url.Parse(direct)
	if err != nil {
		return "", errors.New("database URL cannot be read")
	}
	ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = ln.Close() })
	go delay.Serve(ctx, ln, u.Host, trip)
	return strings.Replace(direct, u.Host, ln.Addr().String(), 1), nil
}
