package consumer

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/postrider/postrider/outbox"
)

func TestRun_ReportsEveryProblemOfTheOptions(t *testing.T) {
	t.Parallel()
	err := New(Options{
		Dialect: "oracle", Batch: 5000, OnFailure: Hold, MaxBufferedBytes: 7, RevokeTimeout: -time.Second,
		RetryTopics: []RetryTopic{{Delay: time.Minute}, {Delay: time.Second}, {Topic: "x"}},
	}).Run(t.Context())
	if err == nil {
		t.Fatal("no error")
	}
	for _, want := range []string{"Group is empty", "Topics is empty", "DB is nil", "Handler is nil", "oracle", "5000", "below 1 MiB",
		"Hold policy", "shorter than the previous", "x has no delay", "negative"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("no %q in: %v", want, err)
		}
	}
	both := Options{Group: "g", Topics: []string{"t"}, DB: new(sql.DB), Dialect: outbox.SQLite, Handler: Types(),
		BatchHandler: func(context.Context, *sql.Tx, []Event) error { return nil }}
	if err := New(both).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "2 of them are set") {
		t.Errorf("two handlers: %v", err)
	}
	own := Options{Group: "g", Topics: []string{"g.dead"}, DB: new(sql.DB), Dialect: outbox.SQLite, Handler: Types()}
	if err := New(own).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "g.dead") {
		t.Errorf("the group's own topic: %v", err)
	}
}
