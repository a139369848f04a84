package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// console is a relay process and an operator's access to its pages.
type console struct {
	*child
	url, token string
}

// startConsole returns once the relay has published an event, so that its startup is not measured.
func (b opsBed) startConsole(ctx context.Context) (*console, error) {
	dir, err := os.MkdirTemp("", "postrider-bench")
	if err != nil {
		return nil, err
	}
	b.atClose(func(context.Context) { _ = os.RemoveAll(dir) })
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	address, tokens := listener.Addr().String(), filepath.Join(dir, "tokens")
	c := &console{url: "http://" + address, token: rand.Text()}
	if err := errors.Join(listener.Close(), os.WriteFile(tokens, []byte("bench: "+c.token), 0o600), b.insert(ctx, b.db, 1, b.s.size, 1, b.topic)); err != nil {
		return nil, err
	}
	c.child, err = startChild(ctx, b.bed, b.s, "bench", []string{"POSTRIDER_HTTP_LISTEN=" + address,
		"POSTRIDER_HTTP_AUTH_OPERATOR_TOKEN_FILE=" + tokens, "POSTRIDER_LOG_LEVEL=error"})
	if err != nil {
		return nil, err
	}
	for status := ""; status != "SENT"; time.Sleep(10 * time.Millisecond) {
		if len(c.exited) > 0 {
			return nil, errors.Join(errors.New("the relay exited"), c.wait())
		}
		if err := b.db.QueryRowContext(ctx, "SELECT status FROM outbox_events ORDER BY id DESC LIMIT 1").Scan(&status); err != nil {
			c.kill()
			return nil, err
		}
	}
	return c, nil
}

// get fails unless the page contains want, so that an error page cannot pass for a fast one.
func (c *console) get(ctx context.Context, path, want string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url+path, nil)
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || !strings.Contains(string(body), want)) {
		err = fmt.Errorf("GET %s: expected a page with %q, got %s:\n%s", path, want, response.Status, body)
	}
	return string(body), err
}

// awaitOverview returns when all of the overview's background queries have finished.
func (c *console) awaitOverview(ctx context.Context) error {
	for ; ; time.Sleep(10 * time.Millisecond) {
		body, err := c.get(ctx, "/api/v1/overview", `"doctor"`)
		if err != nil || !strings.Contains(body, `"loading"`) {
			return err
		}
	}
}
