// Package clustertest makes flows and groups as a relay does, for tests without a configuration or a table.
package clustertest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/lanes"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// Access returns the way to a cluster with these client properties.
func Access(t testing.TB, properties map[string]string) *cluster.Access {
	t.Helper()
	require.NoError(t, cluster.Check(properties))
	return cluster.New(fixed(properties), nil, nil).Linked(nil)
}

type fixed map[string]string

func (p fixed) Current() map[string]string         { return p }
func (p fixed) Reload() (map[string]string, error) { return p, nil }
func (fixed) Reloadable() bool                     { return false }

// Flow returns a relay's first flow, which is closed with the test. Without a group it delivers at least once.
func Flow(t testing.TB, a *cluster.Access, o conn.Options, group *cluster.Group) *cluster.Flow {
	t.Helper()
	flow, err := a.Flow(o, group, 0)
	require.NoError(t, err)
	kafkatest.CloseLater(t, flow)
	return flow
}

// Group returns a member that has yet to join, and that wants a share of the lanes. hooks may be nil.
func Group(t testing.TB, a *cluster.Access, o conn.Options, topic control.Options, hooks lanes.Hooks) *cluster.Group {
	t.Helper()
	group, err := a.Group(o, cluster.GroupOptions{
		Topic: topic, Site: lineage.NewSite(topic.Table, lineage.Options{Outbox: topic.Outbox}),
		Lanes: lanes.Options{Hooks: hooks, Standbys: lanes.Standbys{MinActive: int(topic.Lanes)}},
	})
	require.NoError(t, err)
	return group
}

// Topic returns an outbox's control topic, as a command sees it.
func Topic(t testing.TB, a *cluster.Access, outbox string) *control.Topic {
	t.Helper()
	c, err := a.Connect(conn.Options{})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return control.New(c, control.Options{Outbox: outbox})
}
