package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestCommandsWorkWhereTheRelayDoes(t *testing.T) {
	t.Parallel()
	// Services that only imitate Kafka offer old versions of few APIs.
	few := kversion.V2_1_0()
	for _, key := range []kmsg.Key{kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.TxnOffsetCommit, kmsg.DescribeConfigs, kmsg.AlterConfigs} {
		few.SetMaxKeyVersion(int16(key), -1)
	}
	for name, versions := range map[string]*kversion.Versions{"Kafka 2.8": kversion.V2_8_0(), "few APIs": few} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDesk(t)
			d.kafka = kafkatest.Cluster(t, kfake.MaxVersions(versions), kfake.SeedTopics(1, "orders")).ListenAddrs()[0]
			d.write(t, order(0, "orders"))
			for _, command := range []string{"run --until-drained", "status", "doctor", "trace e-0", "verify", "lanes reset --yes", "run --until-drained"} {
				code, out, errOut := d.do(t, append(strings.Fields(command), "--set", "relay.delivery=at-least-once")...)
				require.Zero(t, code, "%s:\n%s%s", command, out, errOut)
			}
			require.Len(t, kafkatest.ReadAll(t, d.kafka, "orders")[0], 1)

			code, _, errOut := d.do(t, "run", "--until-drained")
			require.Equal(t, exitUsage, code)
			require.Contains(t, errOut, "exactly-once is impossible")
		})
	}
}
