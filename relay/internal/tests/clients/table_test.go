package clients

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// row is a line of the published table, which also pins the versions that are installed.
type row struct{ client, version, byDefault, setting, withSetting string }

func publishedRows(t *testing.T) (rows []row) {
	clients := map[string]bool{}
	_, table, _ := strings.Cut(section(t, "## Clients"), "---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for line := range strings.Lines(strings.NewReplacer("`", "", "**", "").Replace(table)) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		require.Len(t, cells, 5, line)
		client := strings.Fields(cells[0])[0]
		clients[client] = true
		for version := range strings.SplitSeq(cells[1], ", ") {
			rows = append(rows, row{client, version, cells[2], cells[3], cells[4]})
		}
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(clients)),
		[]string{"Java", "confluent-kafka", "kafka-python", "aiokafka", "KafkaJS", "franz-go", "sarama", "segmentio/kafka-go"})
	return rows
}

func TestClients_ReadTransactionsAsTheTableSays(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	rows, topics := publishedRows(t), newTopics(t)
	for _, row := range rows {
		t.Run(strings.ReplaceAll(row.client, "/", "-")+"-"+row.version, func(t *testing.T) {
			t.Parallel()
			command, source := install(t, row.client, row.version)
			admin := kafkatest.Admin(t, topics.brokers)
			read := func(topic, mode string) ([]string, error) {
				group := kafkatest.GroupName()
				defer admin.DeleteGroups(t.Context(), group)
				out, err := output(t, kafkatest.HangLimit, append(command, row.client, topics.brokers, topic, group, mode)...)
				t.Logf("%s, %s: %s", topic, mode, strings.Fields(out))
				return strings.Fields(out), err
			}

			ids, err := read(topics.atLeastOnce, "default")
			require.NoError(t, err)
			assert.Equal(t, committed, ids, "with at-least-once delivery")

			ids, err = read(topics.exactlyOnce, "default")
			require.NoError(t, err)
			assert.Equal(t, row.byDefault, describe(ids), "with the client's defaults")

			if configured, err := read(topics.exactlyOnce, "committed"); row.setting == "none exists" {
				require.ErrorContains(t, err, "Unrecognized configs")
			} else {
				require.NoError(t, err)
				ids = configured
			}
			assert.Equal(t, row.withSetting, describe(ids), "with the setting")
			assert.Equal(t, row.byDefault == "correct", row.setting == "none needed")
			if !strings.HasPrefix(row.setting, "none ") {
				assert.Contains(t, readFile(t, source), row.setting)
			}

			assert.Equal(t, row.withSetting != "correct", topics.doctorWarns(t, command, row.client), "doctor's warning")
			if row.withSetting != "correct" {
				assert.Equal(t, []string{"e1", "e2", "e4", "discarded", "after-abort", "e3", "end"}, deduplicate(t, withoutMarkers(ids)),
					"the inbox applies each event once, but cannot restore the order or hide the discarded event")
			}
		})
	}
}

// describe puts what a client delivered into the table's words.
func describe(ids []string) string {
	switch {
	case slices.Equal(ids, committed):
		return "correct"
	case slices.Equal(ids, withAborted):
		return "aborted records"
	case slices.Equal(withoutMarkers(ids), withAborted):
		return "aborted records, markers"
	}
	return strings.Join(ids, " ")
}

func withoutMarkers(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == marker })
}

// deduplicate returns the events that an inbox applies.
func deduplicate(t *testing.T, ids []string) (applied []string) {
	tx, err := newDatabase(t, outbox.SQLite).Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	box := inbox.New(outbox.SQLite, "points", inbox.Options{})
	for _, id := range ids {
		_, err := box.Once(t.Context(), tx, id, func(context.Context) error {
			applied = append(applied, id)
			return nil
		})
		require.NoError(t, err)
	}
	return applied
}
