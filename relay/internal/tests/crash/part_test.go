//go:build unix

package crash

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/postrider/postrider/outbox"
)

// What a part of the chain is told. A part is this test binary, started as a process of its own.
const (
	partVariable     = "POSTRIDER_CRASH_PART" // producer or consumer
	dialectVariable  = "POSTRIDER_CRASH_DIALECT"
	groupVariable    = "POSTRIDER_CRASH_GROUP"
	typesVariable    = "POSTRIDER_CRASH_TYPES" // aggregate types, separated by commas
	instanceVariable = "POSTRIDER_CRASH_INSTANCE"
	batchVariable    = "POSTRIDER_CRASH_BATCH"
)

// The keys of a chain. Key i has the type i modulo their number.
const chainKeys = 24

func chainKey(i int) string { return fmt.Sprintf("key-%02d", i) }

func keyNumber(key string) (i int) {
	_, _ = fmt.Sscanf(key, "key-%d", &i)
	return i
}

func poisonable(key string) bool { return keyNumber(key)%4 == 0 }

// move is what an event of the chain says: how a key's balance changed.
type move struct {
	Key     string `json:"key"`
	Version int64  `json:"version"` // counts the events of the key in the order of their commits
	Amount  int64  `json:"amount"`
	Mood    mood   `json:"mood"`
	Note    string `json:"note"`
}

// mood is what the handler makes of an event. One that fails for a while dies all the same when it is tried first in the
// last retry topic, because it had to follow an earlier one there.
type mood string

const (
	fair      mood = ""          // applied, unless chance has it fail once
	failing   mood = "failing"   // fails as often as is tried in one topic
	panicking mood = "panicking" // panics as often
	stubborn  mood = "stubborn"  // fails as often as is tried in two topics
	poison    mood = "poison"    // fails for good until a person replays it
)

// play is the main function of a part.
func play(part string) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	limit, _ := time.ParseDuration(lifetime)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	log := slog.New(slog.NewJSONHandler(os.Stdout, nil))
	log.Info(listening)
	dialect, err := outbox.ParseDialect(os.Getenv(dialectVariable))
	if err != nil {
		log.Error("not started", "error", err)
		return 2
	}
	db, err := connect(dialect, os.Getenv("POSTRIDER_DATABASE_URL"), "")
	if err != nil {
		log.Error("not started", "error", err)
		return 2
	}
	defer db.Close()
	d := &database{DB: db, dialect: dialect}
	if part == "producer" {
		produce(ctx, d, log)
		return 0
	}
	if err := consume(ctx, d, log); err != nil {
		log.Error("ended", "error", err)
		return 1
	}
	return 0
}

// listening is the first line of each run.
const listening = "listens to signals"

// balancesTable holds what the moves of each key come to, with the producers and again with the consumers.
const balancesTable = "CREATE TABLE balances (k VARCHAR(64) PRIMARY KEY, balance BIGINT NOT NULL)"

// move changes a key's balance in a transaction.
func (d *database) move(ctx context.Context, tx outbox.Tx, key string, amount int64) error {
	_, err := tx.ExecContext(ctx, d.sql("UPDATE balances SET balance = balance + ? WHERE k = ?"), amount, key)
	return err
}

func (m move) bytes() []byte {
	text, _ := json.Marshal(m) //nolint:errchkjson // strings and numbers
	return text
}
