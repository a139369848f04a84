package control

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/task"
)

// OffsetsID is the suffix of the transactional id for offset commits that accompany no events.
const OffsetsID = "notes"

// LastTry bounds an attempt to end a transaction that is being abandoned.
const LastTry = 500 * time.Millisecond

// Producer is a transactional id with its present producer id and epoch.
type Producer struct {
	TransactionalID string
	ID              int64
	Epoch           int16
}

// InitProducer fences whoever has used a transactional id. When it returns, that id's open transaction has ended, and can
// neither change its outcome nor hold up readers of committed records.
func (t *Topic) InitProducer(ctx context.Context, client *kgo.Client, id string) (Producer, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, int32(t.Conn.Config.MinTransactionTimeout().Milliseconds())
	for {
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return Producer{}, err
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); !errors.Is(err, kerr.ConcurrentTransactions) {
			return Producer{id, resp.ProducerID, resp.ProducerEpoch}, err
		}
		if !task.Sleep(ctx, 5*time.Millisecond) {
			return Producer{}, ctx.Err()
		}
	}
}

// RetryConcurrent repeats a request while the coordinator is still completing the id's previous transaction.
func RetryConcurrent(ctx context.Context, request func() error) error {
	for {
		if err := request(); !errors.Is(err, kerr.ConcurrentTransactions) || !task.Sleep(ctx, 2*time.Millisecond) {
			return err
		}
	}
}
