package journal

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/store"
)

func TestAppend_WaitsForATopicThatIsSlowToCreate(t *testing.T) {
	appendDespiteSlow(t, kmsg.CreateTopics, Once)
}

func TestAppend_PersistsWithASlowBroker(t *testing.T) {
	appendDespiteSlow(t, kmsg.Produce, Persist)
}

func TestAppend_WorksUnderARequestLimit(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	defer cluster.Close()
	loaded, err := config.Load(config.Options{Environ: []string{
		"POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=" + cluster.ListenAddrs()[0], "POSTRIDER_KAFKA_MAX_REQUEST_SIZE=1000000"}})
	require.NoError(t, err)
	topic := New(store.NewTarget(&loaded.Config), slog.New(slog.DiscardHandler))
	defer topic.Close()
	require.NoError(t, topic.Append(Once, []byte("first")))
}

func appendDespiteSlow(t *testing.T, request kmsg.Key, effort Effort) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	defer cluster.Close()
	cluster.ControlKey(int16(request), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.DropControl()
		cluster.SleepControl(func() { time.Sleep(timeout + time.Second) })
		return nil, nil, false
	})
	loaded, err := config.Load(config.Options{Environ: []string{"POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=" + cluster.ListenAddrs()[0]}})
	require.NoError(t, err)
	topic := New(store.NewTarget(&loaded.Config), slog.New(slog.DiscardHandler))
	defer topic.Close()

	require.NoError(t, topic.Append(effort, []byte("first")))
	var values []string
	require.NoError(t, topic.ReadNew(Persist, func(_ time.Time, value []byte) { values = append(values, string(value)) }))
	require.Equal(t, []string{"first"}, values)
}

func TestAppend_AdvisesOnAccessOnlyIfItIsDenied(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	cluster.ControlKey(int16(kmsg.CreateTopics), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.CreateTopicsResponse)
		response.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "outbox.console.postrider", ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return response, nil, true
	})
	loaded, err := config.Load(config.Options{Environ: []string{"POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=" + cluster.ListenAddrs()[0]}})
	require.NoError(t, err)
	warning := func() string {
		var log strings.Builder
		topic := New(store.NewTarget(&loaded.Config), slog.New(slog.NewTextHandler(&log, nil)))
		defer topic.Close()
		require.Error(t, topic.Append(Once, []byte("first")))
		return log.String()
	}
	denial := warning()
	cluster.Close()
	require.Contains(t, denial, "allow this user")
	require.Contains(t, warning(), `hint="sharing resumes once Kafka is available"`)
}
