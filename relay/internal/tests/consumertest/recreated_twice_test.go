package consumertest

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
)

// pauseAt is a log that holds up the writers of a message until resume is closed.
type pauseAt struct {
	message string
	resume  <-chan struct{}
}

func (p pauseAt) Write(line []byte) (int, error) {
	if strings.Contains(string(line), p.message) {
		<-p.resume
	}
	return len(line), nil
}

// recreateBetweenClients recreates the dead-letter topic, and then the source topic while the consumer replaces its client.
func (w *world) recreateBetweenClients(change func(*consumer.Options)) *running {
	const noticed = "topic was recreated"
	paused := make(chan struct{})
	defer close(paused)
	r := w.start(func(o *consumer.Options) {
		change(o)
		o.SlowHandler = time.Second
		o.Logger = slog.New(slog.NewTextHandler(io.MultiWriter(&w.log, pauseAt{noticed, paused}), nil))
	})
	w.await("the start", func() bool { return w.committed(w.topic, 0) == 0 })
	w.produce(w.events(0, 0, 3, "a")...)
	w.await("the old topic", func() bool { return w.committed(w.topic, 0) == 3 })
	w.recreate(w.group+".dead", 1)
	w.await("the consumer to notice", func() bool { return strings.Contains(w.log.String(), noticed) })
	w.recreate(w.topic, 1)
	w.produce(w.events(0, 3, 5, "a")...)
	return r
}

func TestConsumer_NoticesATopicThatIsRecreatedRightAfterAnother(t *testing.T) {
	t.Parallel()
	t.Run("from latest", func(t *testing.T) {
		t.Parallel()
		w := whole(t, servers[0], 1)
		w.recreateBetweenClients(func(o *consumer.Options) { o.Start = consumer.Latest })
		w.await("the new topic", func() bool { return w.committed(w.topic, 0) == 5 })
		require.Equal(t, []string{"0", "1", "2", "3", "4", "5", "6", "7"}, w.effects("a"))
	})
	t.Run("offsets identify events", func(t *testing.T) {
		t.Parallel()
		w := whole(t, servers[0], 1)
		r := w.recreateBetweenClients(func(o *consumer.Options) { o.ID.Missing = inbox.IDFromPosition })
		w.awaitStop(r)
		require.ErrorContains(t, r.err, w.topic+" was recreated")
	})
}
