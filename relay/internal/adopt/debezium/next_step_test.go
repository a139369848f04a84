package debezium

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func routedConnector() map[string]string {
	return map[string]string{"connector.class": postgresConnector, "database.hostname": "db", "database.user": "app", "database.dbname": "shop",
		"topic.prefix": "shop", "table.include.list": "public.outbox", "transforms": "outbox", "transforms.outbox.type": eventRouter}
}

func TestImport_SaysThatTheHeartbeatQueryStopsRunning(t *testing.T) {
	settings := routedConnector()
	settings["heartbeat.interval.ms"], settings["heartbeat.action.query"] = "1000", "DELETE FROM outbox WHERE token <> 'SECRET'"
	file, notes, err := Import(settings, Options{})
	require.NoError(t, err)
	require.Regexp(t, `(?m)^heartbeat.action.query: .*stops running.*retention`, strings.Join(notes, "\n"))
	require.Contains(t, notes, "not needed: heartbeat.interval.ms, topic.prefix")
	require.NotContains(t, file, "SECRET")
}

func TestImport_PointsAConnectorWithoutARouterToItsTable(t *testing.T) {
	settings := routedConnector()
	settings["transforms.outbox.type"] = "io.debezium.transforms.ExtractNewRecordState"
	_, _, err := Import(settings, Options{})
	require.ErrorContains(t, err, "config init --from-table")
	_, _, err = Read(strings.NewReader("kind: KafkaConnector\nspec: {config: {transforms: unwrap}}"), "")
	require.ErrorContains(t, err, "config init --from-table")
}

func TestRead_AsksForAnOpenShiftTemplateToBeRendered(t *testing.T) {
	const objects = `
- kind: KafkaConnect
  metadata: {name: connect}
- kind: KafkaConnector
  metadata: {name: orders}
  spec:
    config: {transforms: outbox, transforms.outbox.type: ` + eventRouter + `}
`
	for _, text := range []string{"kind: Template\nobjects:" + objects, `{"kind": "Template", "objects": [{"kind": "KafkaConnector"}]}`} {
		for _, name := range []string{"", "orders"} {
			_, _, err := Read(strings.NewReader(text), name)
			require.ErrorContains(t, err, "oc process")
		}
		_, err := ReadWorker(strings.NewReader(text))
		require.ErrorContains(t, err, "oc process")
	}
	connector, _, err := Read(strings.NewReader("kind: List\nitems:"+objects), "")
	require.NoError(t, err)
	require.Equal(t, "orders", connector["name"])
}
