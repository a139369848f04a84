package e2e

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// Each client creates a topic, reads three events in a group, and copies their ids to that topic and to one that nobody has created.
func TestDev_ServesOtherClients(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	const programs = "testdata/dev-clients/"
	run := func(command ...string) {
		out, err := exec.CommandContext(t.Context(), "timeout", append([]string{"-s", "KILL", "180"}, command...)...).CombinedOutput()
		require.NoError(t, err, "%s\n%s", command, out)
	}
	python := filepath.Join(r.dir, "venv/bin/python")
	needRuntime(t, "python3 with its venv module", exec.Command("python3", "-m", "venv", filepath.Join(r.dir, "venv")).Run())
	run(python, "-m", "pip", "install", "--quiet", "-r", programs+"requirements.txt")
	clients := map[string][]string{
		"java":         {"java", "-cp", kafkatest.Jars(r.t) + "/*", programs + "Copy.java"},
		"librdkafka":   {python, programs + "with_librdkafka.py"},
		"kafka-python": {python, programs + "with_kafka_python.py"},
	}
	var want []string
	for _, round := range []string{"first", "second"} { // The second begins at the offsets of the first, after a kill.
		d := r.startDev()
		d.written = len(want)
		ids := d.insert(3, 1)["k0"]
		want = append(want, ids...)
		d.orders()
		for name, command := range clients {
			run(append(command, d.brokers, name, name+"-"+round)...)
			for topic, want := range map[string][]string{name + "-" + round: ids, name + "-auto": want} {
				var got []string
				for _, record := range d.recordsIn(topic) {
					got = append(got, string(record.Value))
				}
				require.Equal(t, want, got, topic)
			}
			created, err := d.admin.ListTopics(t.Context(), name+"-"+round)
			require.NoError(t, err)
			require.Len(t, created[name+"-"+round].Partitions, 5)
		}
		d.process.Kill()
	}
}
