package consumertest

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// held is a kind of request that the in-process broker lets wait.
type held struct {
	asked   chan struct{} // closed with the first request
	open    chan struct{}
	release func()
}

// hold lets requests of a kind wait until release is called.
func hold(cluster *kfake.Cluster, key int16) *held {
	h := &held{asked: make(chan struct{}), open: make(chan struct{})}
	var first sync.Once
	h.release = sync.OnceFunc(func() { close(h.open) })
	cluster.ControlKey(key, func(kmsg.Request) (kmsg.Response, error, bool) {
		select {
		case <-h.open:
			return nil, nil, false
		default:
		}
		cluster.KeepControl()
		first.Do(func() { close(h.asked) })
		cluster.SleepControl(func() { <-h.open })
		return nil, nil, false
	})
	return h
}

// produceAnew writes to a partition that the test's client may not know yet.
func (w *world) produceAnew(records ...*kgo.Record) {
	w.t.Helper()
	client := w.newClient()
	defer client.Close()
	if err := client.ProduceSync(w.t.Context(), records...).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
}
