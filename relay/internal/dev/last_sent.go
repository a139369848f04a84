package dev

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/postrider/postrider/relay/internal/store"
)

// A database that began under dev may move on to a real relay, and still has the row that dev published last. So a clean stop
// records the newest sent row, and the next start asks if that has changed.

func newestSent(ctx context.Context, box store.Outbox) (string, error) {
	rows, err := store.RecentlySent(ctx, box)
	if len(rows) == 0 {
		return "", err
	}
	return string(rows[0].Row), err
}

// recordNewestSent ignores errors, which leave the next start no worse off than a kill does.
func (s *session) recordNewestSent(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	box, err := store.Open(ctx, s.at.Config, store.Read)
	if err != nil {
		return
	}
	defer func() { _ = box.Close() }()
	if row, err := newestSent(ctx, box); err == nil {
		_ = s.dir.write(lastSentFile, row)
	}
}

// sentByAnother reports whether a row may have been sent since the last clean stop.
func (s *session) sentByAnother(ctx context.Context, box store.Outbox) bool {
	recorded, err := os.ReadFile(s.dir.file(lastSentFile))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	row, err := newestSent(ctx, box)
	return err != nil || row != "" && row != string(recorded) // A large backlog hides the sent rows.
}
