package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"time"
)

const (
	exampleTable   = "CREATE TABLE customer_totals (customer varchar(64) PRIMARY KEY, orders bigint NOT NULL, spent numeric(18, 2) NOT NULL)"
	exampleApplied = "SELECT coalesce(sum(orders), 0) FROM customer_totals"
	exampleStart   = 20 * time.Second
)

// payload adds the fields of the examples' order, if one of them is the consumer.
func (s *chain) payload(n int, key string) []byte {
	body := orderPayload(n, s.s.size)
	if s.s.consumer == "" {
		return body
	}
	return fmt.Appendf(nil, `{"order_no":"o%d","customer":%q,"amount":"1","details":%s}`, n, key, body)
}

// awaitExample gives the example the time to start and to join its group.
func (s *chain) awaitExample(ctx context.Context) {
	if s.s.consumer != "" {
		select {
		case <-time.After(exampleStart):
		case <-ctx.Done():
		}
	}
}

// runExample runs -consumer with the variables of the examples. JDBC_URL is DATABASE_URL in Spring's form.
func (s *chain) runExample(ctx context.Context) error {
	u, err := url.Parse(s.consumerDB.url)
	if err != nil {
		return err
	}
	if _, err := s.consumerDB.db.ExecContext(ctx, exampleTable); err != nil {
		return err
	}
	password, _ := u.User.Password()
	account := url.Values{"user": {u.User.Username()}, "password": {password}}
	cmd := exec.CommandContext(ctx, "sh", "-c", "exec env "+s.s.consumer) //nolint:gosec // It is the user's own command.
	cmd.Env = append(os.Environ(), "DATABASE_URL="+u.String(), "JDBC_URL=postgresql://"+u.Host+u.Path+"?"+account.Encode(),
		"KAFKA_BOOTSTRAP_SERVERS="+s.s.kafka, "ORDERS_TOPIC="+s.topic, "CONSUMER_GROUP="+s.topic, "PORT=0")
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	for {
		time.Sleep(250 * time.Millisecond)
		if err := s.sampleExample(ctx); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
	}
}

// sampleExample takes for the delay the age of the order that would be the last applied, if all were applied in order.
func (s *chain) sampleExample(ctx context.Context) error {
	var applied int64
	now := time.Now().UnixMicro()
	if err := s.consumerDB.db.QueryRowContext(ctx, exampleApplied).Scan(&applied); err != nil || applied == 0 {
		return err
	}
	s.delays.mu.Lock()
	defer s.delays.mu.Unlock()
	s.delays.millis = append(s.delays.millis, float64(now-cmp.Or(s.committed[applied-1].Load(), now))/1000)
	s.applied.Store(applied)
	return nil
}
